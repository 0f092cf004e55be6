/* Asks the server. The token is behind `#` in the address, which the browser never sends by itself. */

const token = location.hash.slice(1);
addEventListener("hashchange", () => location.reload()); // a new explorer on the same port differs only in its token

/** Ask the server, and return its answer. Throw an Error with its sentence if it refuses. */
async function ask(question, details = {}) {
  const body = JSON.stringify({ ask: question, ...details });
  let response;
  try {
    response = await fetch("/", { method: "POST", headers: { "X-Raftframe-Token": token }, body });
  } catch {
    throw new Error("raftframe explore has ended: start it again in the terminal");
  }
  if (response.status === 403) throw new Error("this address is old: open the one that the terminal shows");
  const answer = await response.json();
  if (answer.error) throw new Error(answer.error);
  return answer;
}

export { ask, token };
