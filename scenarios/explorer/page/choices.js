/* What can happen next to one actor: its own steps, and the messages on their way to it. */

import { html, useState } from "./preact.js";
import { classNames } from "./cluster.js";

const [QUIET_MESSAGE, QUIET_MESSAGES] = ["message that changes nothing", "messages that change nothing"];
const MOST_ALIKE = 2; // messages of one type, or steps without an effect, that are not folded
const SIGNS = { duplicate: "×2" };

const FAULTS = ["crash", "isolate", "heal"]; // they stand at the end, where they are expected

/** What the standard rules would do instead. */
const Departure = ({ text }) => text && html`<span class="departure">${text}</span>`;

function Step({ choice, execute }) {
  const isFault = choice.label === "crash";
  const state = choice.is_violation ? "violation" : choice.is_quiet && "quiet";
  const classes = classNames("step", isFault && "fault", state);
  return html`<button type="button" data-choice class=${classes} title=${choice.line}
      onClick=${() => execute(choice.line)}>
    <b>${choice.label}</b>${choice.effect && html` <span class="effect">${choice.effect}</span>`}
    <${Departure} text=${choice.departure} /></button>`;
}

function Message({ message, execute }) {
  const drop = message.faults.find((fault) => fault.label === "drop");
  const name = html`<span class="what">${message.source} → <b>${message.type}</b> ${message.text}</span>
    ${message.status && html` <span class="badge">${message.status}</span>`}
    ${message.own && html`<span class="own-message">${message.own}</span>`}`;
  const deliveries = message.deliveries.length > 0 ? message.deliveries.map((choice) => html`
      <button type="button" data-choice data-drop=${drop && drop.line} title=${choice.line}
        class=${classNames("deliver", choice.is_violation && "violation")} onClick=${() => execute(choice.line)}>
        ${name}<span class="effect">${choice.effect}</span><${Departure} text=${choice.departure} /></button>`)
    : html`<div class="deliver stuck">${name}<span class="effect">${message.obstacle}</span></div>`;
  return html`<li class="message"><div class="deliveries">${deliveries}</div>
    ${message.faults.map((fault) => html`<button type="button" class="fault" title=${fault.line}
      aria-label=${`${SIGNS[fault.label] ?? ""} ${fault.line}`.trim()}
      onClick=${() => execute(fault.line)}>${SIGNS[fault.label] || fault.label}</button>`)}
  </li>`;
}

/** Choices behind a button that shows them. */
function Folded({ label, count, children }) {
  const [isOpen, setOpen] = useState(false);
  return count > 0 && html`<button type="button" class="folded" data-choice aria-expanded=${isOpen}
    onClick=${() => setOpen(!isOpen)}>${isOpen ? "▾" : "▸"} ${count} ${label}</button>${isOpen && children}`;
}

function FoldedMessages({ label, messages, execute }) {
  return messages.length > 0 && html`<li><${Folded} label=${label} count=${messages.length}><ul>
    ${messages.map((message) => html`<${Message} message=${message} execute=${execute} />`)}</ul><//></li>`;
}

/** The actor's own steps, then its faults. Those that only prepare a later step, as most disk faults do, are folded. */
function Steps({ steps, execute }) {
  const button = (choice) => html`<${Step} key=${choice.line} choice=${choice} execute=${execute} />`;
  const quiet = steps.filter((choice) => choice.is_quiet);
  const folded = quiet.length > MOST_ALIKE ? quiet : [];
  const shown = steps.filter((choice) => !folded.includes(choice));
  return html`<div class="steps">
    ${[false, true].map((areFaults) => shown.filter(({ label }) => FAULTS.includes(label) === areFaults).map(button))}
    <${Folded} label="more without a visible effect" count=${folded.length}>
      ${folded.map((choice) => button({ ...choice, effect: "" }))}<//></div>`;
}

const isQuiet = (message) => message.deliveries.length > 0 && message.deliveries.every((choice) => choice.is_quiet);

function Choices({ actor, execute: carryOut, cursor }) {
  const execute = (line) => {
    const all = [...document.querySelectorAll("[data-choice]")];
    cursor.current = Math.max(0, all.indexOf(document.activeElement));
    return carryOut(line);
  };
  const groups = new Map();
  for (const message of actor.messages.filter((each) => !isQuiet(each))) {
    groups.set(message.type, [...(groups.get(message.type) || []), message]);
  }
  const quiet = actor.messages.filter(isQuiet);
  return html`<div class="choices">
    <${Steps} steps=${actor.steps} execute=${execute} />
    ${actor.messages.length > 0 && html`<ul class="messages">
      ${[...groups].map(([type, messages]) => html`
        ${messages.slice(0, MOST_ALIKE).map((message) => html`<${Message} message=${message} execute=${execute} />`)}
        <${FoldedMessages} key=${type} label=${`more ${type}`} messages=${messages.slice(MOST_ALIKE)}
          execute=${execute} />`)}
      <${FoldedMessages} key="quiet" label=${quiet.length === 1 ? QUIET_MESSAGE : QUIET_MESSAGES}
        messages=${quiet} execute=${execute} />
    </ul>`}
  </div>`;
}

export { Choices };
