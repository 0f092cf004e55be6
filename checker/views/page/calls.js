/* The calls of a service's clients: a bar in the client's lane of the diagram, and a row in a table of all calls. */

import { html } from "./preact.js";
import { classNames } from "./cluster.js";

const BAR = 16; // pixels across a lane
const MOST_ROWS = 30; // the latest calls; an earlier step shows those before them
const SIGNS = { ok: "✓", failed: "–", unknown: "?", open: "…" }; // so that outcomes can be told without colour

const callsOf = (run) => (run.calls || []).map(([lane, first, last, operation, outcome, result, isUnexplained]) => (
  { lane, first, last, operation: run.text(operation), outcome, result: run.text(result), isUnexplained }));
const look = (call) => classNames("call", call.outcome, call.isUnexplained && "unexplained");

/** The bars that reach into a drawing of *height* pixels. */
function CallBars({ run, x, y, height }) {
  return callsOf(run).map((call) => {
    const [top, bottom] = [y(call.first) - 7, y(call.last) + (call.result === "timed out" ? -9 : 7)];
    if (bottom <= top || bottom < 0 || top > height) return null;
    return html`<rect class=${look(call)} x=${x(call.lane) - BAR / 2} y=${top} width=${BAR} height=${bottom - top} rx="4" />`;
  });
}

/** The calls that have begun by step *number*, each with a bar over the steps of the run. */
function Calls({ run, number }) {
  const begun = callsOf(run).filter((call) => call.first <= number);
  if (begun.length === 0) return null;
  const shown = begun.slice(-MOST_ROWS), start = shown[0].first - 1;
  const share = (steps) => `${(100 * steps) / (run.last - start)}%`;
  const row = (call) => html`<tr class=${classNames(number <= call.last && "now", call.isUnexplained && "unexplained")}>
    <td><a href=${`#step=${call.first}`}>${call.first}</a></td>
    <th scope="row"><span class="part">${run.lanes[call.lane]} </span>${call.operation}</th>
    <td class="answer">${call.isUnexplained ? "✗" : SIGNS[call.outcome]} ${call.result || "no reply"}
      ${call.isUnexplained && html` <b>unexplained</b>`}</td>
    <td class="span"><svg aria-hidden="true"><rect class=${look(call)} x=${share(call.first - 1 - start)} y="2"
      width=${share(call.last - call.first + 1)} height="12" rx="3" /></svg></td></tr>`;
  return html`<table class="commands calls" aria-label="the calls of the clients">
    <thead><tr>${["step", "call", "outcome", "duration"].map((title) => html`<th scope="col">${title}</th>`)}</tr></thead>
    <tbody>${shown.map(row)}</tbody></table>`;
}

export { CallBars, Calls };
