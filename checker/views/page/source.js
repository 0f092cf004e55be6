/* The user's functions that ran in one step. `checker/views/listings.py` makes the listings. */

import { html } from "./preact.js";

const LOOKS = { ">": "ran", "*": "ran wrote", " ": "skipped" };

function Line({ run, line: [number, sign, text, notes, reads] }) {
  const indent = `${run.text(text).search(/\S|$/) + 2}ch`; // a long line continues below its own start
  return html`<tr class=${LOOKS[sign]}><th scope="row">${number} ${sign}</th>
    <td style=${{ paddingLeft: indent }}><code>${run.text(text).trimStart()}</code>
      ${notes.map((note) => html`<small>${run.text(note)}</small>`)}
      ${reads.map(([field, step]) => html`
        <small><a href=${`#step=${step}`}>${run.text(field)} changed in step ${step}</a></small>`)}</td></tr>`;
}

function Source({ run, number }) {
  const { source, unlisted } = run.steps[number - 1] || {};
  if (unlisted) {
    return html`<p class="told">The run is too long to list the source of every step here.
      ${" "}<code>raftframe replay FILE --step all</code> prints it.</p>`;
  }
  return source && html`<details open class="source">
    <summary>Your code <small>${"> ran, * also wrote or sent"}</small></summary>
    ${source.map(([title, lines], place) => html`<details open key=${`${number} ${place}`}>
      <summary>${run.text(title)}</summary>
      <table><tbody>${lines.map((line) => html`<${Line} run=${run} line=${line} />`)}</tbody></table></details>`)}
  </details>`;
}

export { Source };
