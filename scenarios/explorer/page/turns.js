/* Takes clicks and keys in turn. One that comes before the page shows the last answer waits for it, and is not lost. */

const waiting = [];
let unfinished = 0; // actions whose answer the page does not show yet
let isActing = false; // an action begins; what it causes at once, such as the click of a key, is a part of it

/** Return whether something that the user does now has to wait. */
const mustWait = () => unfinished > 0 && !isActing;

/** Call *action* when the page shows what those before it did. Return its result. */
function inTurn(action) {
  return mustWait() ? new Promise((done) => waiting.push(() => done(act(action)))) : act(action);
}

async function act(action) {
  unfinished += 1;
  document.body.ariaBusy = "true";
  isActing = true;
  try {
    const result = action();
    isActing = false;
    return await result;
  } finally {
    isActing = false;
    setTimeout(finish); // by then Preact has drawn the answer
  }
}

function finish() {
  unfinished -= 1;
  if (unfinished === 0) document.body.ariaBusy = null;
  if (unfinished === 0 && waiting.length > 0) waiting.shift()();
}

export { inTurn, mustWait };
