/* What one step did, and the cluster after it. */

import { html } from "./preact.js";
import { Calls } from "./calls.js";
import { Cluster, FieldTable } from "./cluster.js";
import { Commands } from "./commands.js";
import { eventOf, isOwn, messageLine } from "./run.js";
import { tellStep } from "./sentences.js";
import { Source } from "./source.js";

/** Rows of a name and a text each. */
function Pairs({ rows, look = "rest" }) {
  return html`<table class=${look}><tbody>${rows.map(([name, text]) => html`
    <tr><th scope="row">${name}</th><td>${text}</td></tr>`)}</tbody></table>`;
}

/** Where a step differs from a reference system: both results, side by side. Of a broken rule, only what is not
   *stated* already. */
function Departure({ run, departure: [reference, differences], stated }) {
  if (run.text(reference) === "figure 2") {
    return differences.map((texts) => texts.map(run.text)).map(([name, here, rule]) => html`
      ${!stated.includes(name) && html`<p class="reason">✗ violates <b>${name}</b>: ${here}</p>`}
      <p class="rule">Raft's rule <b>${name}</b>: ${rule}</p>`);
  }
  const titles = ["differs in", "here", run.text(reference)];
  const row = ([name, here, there]) => html`<tr>
    <th scope="row">${name}</th><td><b>${here}</b></td><td>${there}</td></tr>`;
  return html`<table class="departure">
    <thead><tr>${titles.map((title) => html`<th scope="col">${title}</th>`)}</tr></thead>
    <tbody>${differences.map((texts) => row(texts.map(run.text)))}</tbody>
  </table>`;
}

/** The parts of fields that changed, where a whole field would say too little. */
function Parts({ run, parts }) {
  const rows = parts.map(([lane, ...texts]) => {
    const [name, before, after] = texts.map(run.text);
    return [`${run.lanes[lane]} ${name}`, html`${before} → <b>${after}</b>`];
  });
  return rows.length > 0 && html`<${Pairs} rows=${rows} look="parts" />`;
}

/** Lines that are folded: messages, marks, outputs and the line of the scenario. */
function Rest({ run, step }) {
  const { sent = [], lost = [], marks = [], outputs = [], line } = step;
  const tellMessage = (number) => {
    const { kind, rest } = messageLine(run, number);
    const { own } = run.messages[number];
    return html`<b>${kind}</b> ${rest}${own && html`<br /><small>${own}</small>`}`;
  };
  const rows = [
    ...sent.map((message) => ["sends", tellMessage(message)]),
    ...lost.map((message) => ["loses", tellMessage(message)]),
    ...outputs.map((output) => ["answers", run.text(output)]),
    ...(marks.length > 0 ? [["coverage points", marks.map(run.text).join(", ")]] : []),
    ...(line === undefined ? [] : [["line", `${line} of the scenario`]]),
  ];
  if (rows.length === 0) return null;
  const counts = [sent.length > 0 && `${sent.length} sent`, lost.length > 0 && `${lost.length} lost`].filter(Boolean);
  return html`<details><summary>Messages and details <small>${counts.join(", ")}</small></summary>
    <${Pairs} rows=${rows} /></details>`;
}

function Legend({ hasLogs, hasCalls, hasDepartures, hasLandmarks }) {
  return html`<p class="legend">
    ${hasLogs && html`<span><i class="solid">2</i> committed</span><span><i class="dashed">2</i> not committed</span>`}
    <span>● a field changed</span><span>○ none changed</span><span>✗ lost</span>
    ${hasCalls && html`<span>┄ request in flight</span>`}
    ${hasDepartures && html`<span><b>≠</b> breaks a rule of the protocol</span>`}
    <span><kbd>↑</kbd> <kbd>↓</kbd> step</span>
    ${hasLandmarks && html`<span><kbd>n</kbd> <kbd>p</kbd> steps to look at first</span>`}
  </p>`;
}

/** The selected step. *varying* has the names of the fields that change in the run; others are folded. */
function Moment({ run, number, actors, varying, select, hasLandmarks, hasDepartures }) {
  const { verb, kind, rest } = eventOf(run, number);
  const step = run.steps[number - 1] || {};
  const names = [...new Set(actors.flatMap(({ fields }) => Object.keys(fields)))];
  const hasLogs = actors.some((actor) => actor.log);
  const shown = hasLogs ? [] : names.filter((name) => varying.has(name) || varying.size === 0);
  const own = names.filter((name) => isOwn(name) && varying.has(name) && !shown.includes(name));
  const folded = names.filter((name) => !shown.includes(name) && !own.includes(name));
  const { parts = [] } = step;
  const isOwnPart = ([, name]) => isOwn(run.text(name)); // there may be many, which would push the logs out of view
  const ownMessage = run.messages[step.message]?.own;
  const broken = run.violations.filter(([at]) => at === number);
  const heading = number > 0 ? `after step ${number}` : "at the start";
  return html`<section class="moment" aria-label="the selected step">
    <h2>${verb && `${verb} `}${kind} ${rest}</h2>
    ${ownMessage && html`<p class="own-message">${ownMessage}</p>`}
    ${step.place !== undefined && html`<p class="own-message">from ${run.text(step.place)}</p>`}
    ${step.faults && html`<p class="faults">
      ${run.lanes[step.actor]}, within this step: ${step.faults.map(run.text).join("; ")}</p>`}
    <p class="told">${number > 0 && tellStep(run, number, actors)}</p>
    ${broken.map(([, property, reason, ...details]) => html`
      <p class="reason">✗ violates <b>${property}</b>${`: ${reason}`.replace(`: ${run.headline}`, "")}</p>
      ${details.length > 0 && html`<pre class="lines" aria-label="details">${details.join("\n")}</pre>`}`)}
    ${step.departure && html`<${Departure} run=${run} departure=${step.departure}
      stated=${broken.map(([, property]) => property)} />`}
    ${step.printed && html`<pre class="lines" aria-label="printed">${step.printed.map(run.text).join("\n")}</pre>`}
    <${Parts} run=${run} parts=${parts.filter((part) => !isOwnPart(part))} />
    <${Calls} run=${run} number=${number} select=${select} />
    ${run.commands.length > 0 && html`<${Commands} run=${run} number=${number} actors=${actors} select=${select} />`}
    ${hasLogs && html`<${Cluster} heading=${heading} actors=${actors} longest=${run.longest} />`}
    ${shown.length > 0 && html`<${FieldTable} actors=${actors} names=${shown} />`}
    <${Rest} run=${run} step=${step} />
    <${Source} run=${run} number=${number} />
    <${Parts} run=${run} parts=${parts.filter(isOwnPart)} />
    ${own.length > 0 && html`<details open><summary>Your fields <small>${own.length}</small></summary>
      <${FieldTable} actors=${actors} names=${own} /></details>`}
    ${folded.length > 0 && html`<details>
      <summary>${hasLogs ? own.length > 0 ? "Other fields" : "All fields" : "Fields that never change"} <small>${folded.length}</small></summary>
      <${FieldTable} actors=${actors} names=${folded} /></details>`}
    ${run.about.length > 0 && html`<details><summary>About this run</summary><${Pairs} rows=${run.about} /></details>`}
    <${Legend} hasLogs=${hasLogs} hasCalls=${run.calls.length > 0} hasDepartures=${hasDepartures}
      hasLandmarks=${hasLandmarks} />
  </section>`;
}

export { Moment };
