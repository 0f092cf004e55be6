/* The keyboard: keys for what the buttons do, and `j` and `k` from one choice to the next. */

import { useLayoutEffect } from "./preact.js";
import { inTurn, mustWait } from "./turns.js";

const EDITING_KEYS = ["Enter", "Escape", "Backspace"];
let waitingKeys = 0;

const choices = () => [...document.querySelectorAll("[data-choice]")].filter((choice) => choice.offsetParent);

/** Focus the choice at *place*, or the last one. */
function focusChoice(cursor, place) {
  const all = choices();
  cursor.current = Math.max(0, Math.min(all.length - 1, place));
  if (all.length > 0) all[cursor.current].focus();
}

/** Move the focus by *step* choices, from where it was last. */
function moveFocus(cursor, step) {
  const now = choices().indexOf(document.activeElement);
  focusChoice(cursor, now < 0 ? cursor.current ?? 0 : now + step);
}

/** Do what the browser does when *key* is pressed: it had to wait, and another element may have the focus now. */
function pressAgain(key) {
  const target = document.activeElement;
  const isButton = target.matches("button");
  waitingKeys -= 1;
  if (key === "Enter" && target.form && !isButton) target.form.requestSubmit();
  else if (key === "Backspace") document.execCommand("delete");
  else if (key.length === 1 && target.matches("input")) document.execCommand("insertText", false, key);
  else if (isButton && [" ", "Enter"].includes(key)) target.click();
  else target.dispatchEvent(new KeyboardEvent("keydown", { key, bubbles: true }));
}

/** Call the action of each key that is pressed, unless the user types. *cursor* has the place of the last choice.
 * *layout* has the values that decide which buttons there are. */
function useKeys(actions, cursor, layout) {
  useLayoutEffect(() => {
    const press = (event) => {
      const field = event.target.matches("input, select");
      const isForBrowser = document.querySelector("dialog[open]") || event.ctrlKey || event.metaKey || event.altKey;
      // A waiting key may have moved the focus into a field. Text that went there at once would overtake other keys.
      const isBehindKey = waitingKeys > 0 && (event.key.length === 1 || EDITING_KEYS.includes(event.key));
      const isShortcut = !field && (event.key.length === 1 || event.key === "Enter");
      if (mustWait() && !isForBrowser && (isBehindKey || isShortcut)) {
        event.preventDefault();
        waitingKeys += 1;
        inTurn(() => pressAgain(event.key));
        return;
      }
      if (event.key === "Escape" && field) event.target.blur();
      if (field || isForBrowser) return;
      const moves = { j: () => moveFocus(cursor, 1), k: () => moveFocus(cursor, -1) };
      const action = { ...moves, ...actions }[event.key];
      if (!action) return;
      event.preventDefault();
      action();
    };
    document.addEventListener("keydown", press);
    return () => document.removeEventListener("keydown", press);
  });
  useLayoutEffect(() => { // the buttons are others now: the keyboard goes on from the same place
    const isFree = document.activeElement.matches("body, [data-choice]");
    if (cursor.current !== null && isFree) focusChoice(cursor, cursor.current);
  }, layout);
}

export { useKeys };
