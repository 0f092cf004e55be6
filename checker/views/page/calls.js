/* The calls of a service's clients: a bar in the client's lane of the diagram, and a row in a table of all calls.

   A bar begins when the request reaches a node, as the call does for the check. Before that, it is a thin line. */

import { html } from "./preact.js";
import { classNames } from "./cluster.js";
import { selectRow } from "./commands.js";

const BAR = 16; // pixels across a lane
const MOST_ROWS = 12; // the calls around the selected step
const SIGNS = { ok: "✓", failed: "–", unknown: "?", open: "…" }; // so that outcomes can be told without colour

const look = (call) => classNames("call", call.outcome, call.isUnexplained && "unexplained");

/** Return the call of which step *number* is a part, or undefined. */
const callAt = (run, number) => run.calls.find(({ steps }) => steps.includes(number));

/** The bars that reach into a drawing of *height* pixels. */
function CallBars({ run, x, y, height }) {
  return run.calls.map((call) => {
    const [start, bottom] = [y(call.first), y(call.last) + (call.isAbandoned ? -9 : 7)];
    const top = call.arrival === undefined ? bottom : y(call.arrival) - 7;
    if (bottom < 0 || start > height || start === y(call.last)) return null; // the last: it is within one fold
    return html`<path class="request" d=${`M${x(call.lane)} ${start}V${Math.max(start, Math.min(top, bottom))}`} />
      ${top < bottom && html`<rect class=${look(call)} x=${x(call.lane) - BAR / 2} y=${top} width=${BAR}
        height=${bottom - top} rx="4" />`}`;
  });
}

/** One call over the steps of the table. *share* turns a step into a place. */
function Span({ run, call, share }) {
  const { first, arrival, last, outcome } = call;
  const end = ["ok", "failed"].includes(outcome) ? last : run.last; // else it may take effect at any later time
  const percent = (part) => `${100 * part}%`;
  return html`<svg aria-hidden="true">
    <line class="request" x1=${percent(share(first - 1))} x2=${percent(share(arrival ? arrival - 1 : last))} y1="8" y2="8" />
    ${arrival <= end && html`<rect class=${look(call)} x=${percent(share(arrival - 0.9))} y="2"
      width=${percent(share(end - 0.1) - share(arrival - 0.9))} height="12" rx="3" />`}</svg>`;
}

/** The calls around step *number*, each with a bar over the steps of the run. A click selects the first step of one. */
function Calls({ run, number, select }) {
  if (run.calls.length === 0) return null;
  const begun = run.calls.filter((call) => call.first <= number).length;
  const upTo = Math.min(run.calls.length, Math.max(MOST_ROWS, begun + MOST_ROWS / 2)), from = Math.max(0, upTo - MOST_ROWS);
  const shown = run.calls.slice(from, upTo);
  const start = shown[0].first - 1, end = Math.max(...shown.flatMap(({ last, arrival = 0 }) => [last, arrival]));
  const share = (step) => (Math.min(step, end) - start) / (end - start);
  const current = callAt(run, number);
  const link = (step) => html`<a href=${`#step=${step}`}>${step}</a> `;
  const row = (call) => html`<tr onClick=${selectRow(select, call.first)}
      class=${classNames(call === current && "now", call.isUnexplained && "unexplained")}>
    <td>${call.steps.map(link)}</td>
    <th scope="row"><span class="part">${run.lanes[call.lane]} </span>${call.operation}</th>
    <td class="answer">${call.isUnexplained ? "✗" : SIGNS[call.outcome]} ${call.result || "no reply"}
      ${call.isUnexplained && html` <b>unexplained</b>`}</td>
    <td class="span"><${Span} run=${run} call=${call} share=${share} /></td></tr>`;
  const more = (count, when, next) => count > 0 && html`<tr>
    <td colspan="4"><a href=${`#step=${next.first}`}>${count} ${when}</a></td></tr>`;
  const titles = ["steps", "call", "outcome", "when it can take effect"];
  return html`<table class="commands calls" aria-label="the calls of the clients">
    <thead><tr>${titles.map((title) => html`<th scope="col">${title}</th>`)}</tr></thead>
    <tbody>${more(from, "earlier", run.calls[from - 1])}${shown.map(row)}
      ${more(run.calls.length - upTo, "later", run.calls[upTo])}</tbody></table>`;
}

export { CallBars, Calls, callAt };
