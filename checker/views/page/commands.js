/* The commands of a replicated application up to the selected step, with their answers, and its state on each server. */

import { html } from "./preact.js";
import { classNames } from "./cluster.js";

const MOST_COMMANDS = 50; // the latest ones; an earlier step shows those before them

/** Return the handler of a click on a row. It leaves a link alone, which a new drawing could point to another step. */
const selectRow = (select, step) => (event) => event.target.closest("a") || select(step);

function Changes({ run, changes }) {
  if (changes.length === 0) return html`<span class="nothing">nothing</span>`;
  return changes.map((texts) => texts.map(run.text)).map(([name, before, after]) => html`
    <div><span class="part">${name}</span> ${before} → <b>${after}</b></div>`);
}

/** Return the different states of the application, each behind the names of the servers that have it. */
function statesOf(actors) {
  const names = new Map();
  for (const { name, fields: { app }, condition } of actors) {
    if (condition !== "down" && app !== undefined) names.set(app, [...(names.get(app) || []), name]);
  }
  return [...names].map(([state, servers]) => [servers.join(" "), state]);
}

function Commands({ run, number, actors, select }) {
  const applied = run.commands.filter(([step]) => step <= number);
  const hasClients = new Set(run.commands.map(([, , client]) => client)).size > 1;
  const row = ([step, , client, command, answer, changes]) => html`
    <tr class=${classNames(step === number && "now")} onClick=${selectRow(select, step)}>
      <td><a href=${`#step=${step}`}>${step}</a></td>
      <th scope="row">${hasClients && html`<span class="part">${run.text(client)} </span>`}${run.text(command)}</th>
      <td class="answer">${run.text(answer)}</td>
      <td><${Changes} run=${run} changes=${changes} /></td>
    </tr>`;
  const earlier = applied.length - MOST_COMMANDS;
  return html`${applied.length > 0 && html`<div class="latest" key=${applied.length}><table class="commands">
      <thead><tr>${["step", "command", "answer", "changes"].map((title) => html`<th scope="col">${title}</th>`)}</tr></thead>
      <tbody>
        ${earlier > 0 && html`<tr><td colspan="4"><a href=${`#step=${applied[earlier - 1][0]}`}>${earlier} earlier</a></td></tr>`}
        ${applied.slice(-MOST_COMMANDS).map(row)}
      </tbody>
    </table></div>`}
    <table class="states"><tbody>${statesOf(actors).map(([servers, state]) => html`
      <tr><th scope="row">state of ${servers}</th><td>${state}</td></tr>`)}</tbody></table>`;
}

export { Commands, selectRow };
