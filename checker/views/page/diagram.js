/* Draws the space-time diagram in the rows of the steps: a line for each actor, and an arrow for each message.

   Only what has an end in the visible rows is drawn. */

import { html } from "./preact.js";
import { CallBars } from "./calls.js";
import { classNames, roleClass } from "./cluster.js";
import { isFold } from "./folds.js";
import { faultOf, hasChanged, isQuiet } from "./run.js";

const WIDTHS = { follower: 6, candidate: 12, leader: 20, down: 6 }; // so that roles can be told without colour
const DOT = 4.5;
const LONG_FLIGHT = 24; // rows; of a longer flight only the ends are drawn, unless it is selected

/** Return functions from a lane and a step to the middle of its place in a drawing that begins with row *first*. */
const scales = (first, pitch, rowHeight, rowOf) => ({
  x: (lane) => pitch * (lane + 0.5),
  y: (step) => (rowOf(step) - first + 0.5) * rowHeight,
});

/** The life of one actor: a band for each role that it has in the visible rows. */
function Lane({ phases, x, y, height }) {
  return phases.map((phase, place) => {
    const top = Math.max(0, phase.step ? y(phase.step) : 0);
    const bottom = Math.min(height, place + 1 < phases.length ? y(phases[place + 1].step) : height);
    if (bottom <= top) return null;
    const width = WIDTHS[phase.condition === "down" ? "down" : phase.role] || 10;
    return html`<rect class=${`band ${roleClass(phase.role, phase.condition)}`} x=${x - width / 2} y=${top}
      width=${width} height=${bottom - top} />`;
  });
}

const cross = (x, y) => `M${x - 4} ${y - 4}l8 8m0 -8l-8 8`;

/** Return the head of an arrow whose tip is at *x* and *y*. The arrow comes along the unit vector *way*. */
function arrowHead(x, y, way) {
  const [backX, backY] = [x - way.x * 7, y - way.y * 7];
  const [sideX, sideY] = [way.y * 3.2, way.x * 3.2];
  return `M${backX - sideX} ${backY + sideY}L${x} ${y}L${backX + sideX} ${backY - sideY}`;
}

/** The two ends of a long flight: a short line at its sender, and the head of an arrow at its target. */
function FarEnds({ message, ending, x, y, side }) {
  const from = `M${x(message.source) + side * DOT} ${y(message.sent)}l${side * 12} 4`;
  const tip = x(message.target) - side * (DOT + 2);
  const end = y(ending.step);
  const head = ending.arrived ? arrowHead(tip, end, { x: side * 0.95, y: 0.3 }) : cross(tip - side * 9, end);
  return html`<g class=${classNames("arrow", !ending.arrived && "lost")}>
    <path d=${from} /><path class="head" d=${head} /></g>`;
}

/** One message, from the step that sent it to one of its ends. Without an end, it is a short line into the open. */
function Arrow({ message, ending, x, y, isOn, isFaint, rowOf }) {
  const from = { x: x(message.source), y: y(message.sent) };
  const side = Math.sign(x(message.target) - from.x) || 1;
  const look = classNames("arrow", !ending?.arrived && "lost", isOn ? "on" : isFaint && "faint");
  if (!ending) return html`<path class=${`${look} open`} d=${`M${from.x + side * DOT} ${from.y}l${side * 14} 5`} />`;
  if (!isOn && rowOf(ending.step) - rowOf(message.sent) > LONG_FLIGHT) {
    return html`<${FarEnds} message=${message} ending=${ending} x=${x} y=${y} side=${side} />`;
  }
  const to = { x: x(message.target), y: y(ending.step) };
  const length = Math.hypot(to.x - from.x, to.y - from.y) || 1;
  const way = { x: (to.x - from.x) / length, y: (to.y - from.y) / length };
  const gap = ending.arrived ? DOT + 2 : Math.min(16, length / 2);
  const [endX, endY] = [to.x - way.x * gap, to.y - way.y * gap];
  const isLoop = message.source === message.target;
  const line = isLoop ? `C${from.x + 26} ${from.y} ${to.x + 26} ${to.y} ${endX} ${endY}` : `L${endX} ${endY}`;
  return html`<g class=${look}>
    <path d=${`M${from.x + way.x * DOT} ${from.y + way.y * DOT}${line}`} />
    <path class="head" d=${ending.arrived ? arrowHead(endX, endY, way) : cross(endX, endY)} /></g>`;
}

/** Return the messages with an end in one of *steps*: pairs of a message and one ending. */
function visibleArrows(run, steps) {
  const arrows = new Map();
  const add = (number, ending) => arrows.set(`${number} ${ending?.step}`, { message: run.messages[number], ending });
  for (const step of steps) {
    const { message, sent = [], lost = [] } = run.steps[step - 1];
    for (const number of sent) {
      const { endings } = run.messages[number];
      if (endings.length === 0) add(number);
      for (const ending of endings) add(number, ending);
    }
    for (const number of message === undefined ? lost : [message, ...lost]) {
      for (const ending of run.messages[number].endings) if (ending.step === step) add(number, ending);
    }
  }
  return [...arrows.values()];
}

/** The event of a step: a full dot if it changed the state, a ring if not, a cross for a crash, also within it. */
function Dot({ run, step, x, y, isBad }) {
  const { actor, kind } = run.steps[step - 1];
  if (actor === undefined) return null;
  if (kind === "crash" || faultOf(run, step) === "crash") {
    return html`<path class="dot crash" d=${`M${x(actor) - 5} ${y - 5}l10 10m0 -10l-10 10`} />`;
  }
  const isChanged = hasChanged(run, step);
  return html`<g>
    <circle class=${classNames("dot", !isChanged && "hollow")} cx=${x(actor)} cy=${y} r=${isChanged ? DOT : DOT - 1} />
    ${isBad && html`<circle class="alarm" cx=${x(actor)} cy=${y} r=${DOT + 3.5} />`}</g>`;
}

/** The diagram of *rows*, of which the first has the number *first*, with lanes that are *pitch* pixels apart. */
function Diagram({ run, rows, first, rowOf, selected, pitch, rowHeight, broken }) {
  const { x, y } = scales(first, pitch, rowHeight, rowOf);
  const steps = rows.filter((row) => !isFold(row) && row.first > 0).map((row) => row.first);
  const isFaint = ({ ending }) => ending?.arrived && isQuiet(run, ending.step);
  const isOn = ({ message, ending }) => message.sent === selected || ending?.step === selected;
  const arrows = visibleArrows(run, steps).sort((one, other) => isOn(one) - isOn(other)); // selected ones on top
  const size = { width: pitch * run.lanes.length, height: rows.length * rowHeight };
  return html`<svg class="diagram" aria-hidden="true" ...${size}>
    ${run.phases.map((phases, lane) => html`
      <${Lane} phases=${phases} x=${x(lane)} y=${y} height=${size.height} />`)}
    <${CallBars} run=${run} x=${x} y=${y} height=${size.height} />
    ${arrows.map((arrow) => html`
      <${Arrow} ...${arrow} x=${x} y=${y} isOn=${isOn(arrow)} isFaint=${isFaint(arrow)} rowOf=${rowOf} />`)}
    ${steps.map((step) => html`<${Dot} run=${run} step=${step} x=${x} y=${y(step)} isBad=${broken.has(step)} />`)}
  </svg>`;
}

export { Diagram };
