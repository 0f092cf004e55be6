/* The list of steps, with the diagram in the same rows. Rows outside the window are not drawn. */

import { html, useLayoutEffect, useMemo, useRef, useState } from "./preact.js";
import { callAt } from "./calls.js";
import { classNames, roleClass } from "./cluster.js";
import { Diagram } from "./diagram.js";
import { canFold, contentsOf, isFold, ranksOf, rowFinder, rowsOf } from "./folds.js";
import { eventOf, faultOf, isQuiet } from "./run.js";

const SPARE = 4; // rows above and below the window
const FEW_STEPS = 24; // they get higher rows
const CHARACTER = 6.3; // pixels of a letter of an event, on average
const BOLD = 7.8; // pixels of a letter of a lane's name, at most
const LONG_EVENT = 76; // letters; longer events are cut where there is no room
const WIDE_LETTER = 6.6; // pixels of a letter of the small texts, with some to spare
const BADGE = 12; // letters that the badge of a fault takes from a row
const NUMBER = 75; // pixels before and behind an event

/** Return the distance of two lanes. The events come first, then the names of the lanes. */
function lanePitch(run, width) {
  const lanes = Math.max(1, run.lanes.length);
  const letters = run.hasChanges ? LONG_EVENT : Math.min(run.longestEvent, LONG_EVENT);
  const free = (width - NUMBER - letters * CHARACTER) / lanes;
  const name = Math.max(0, ...run.lanes.map(({ length }) => length)) * BOLD + 6;
  return Math.max(34, Math.min(100, free), Math.min(name, (width * 0.5) / lanes));
}

/** Return the actor that has another role or term after *step*, as `{role, term}`, or undefined. */
const phaseBegun = (run, step) => {
  const lane = run.steps[step - 1]?.actor;
  return lane === undefined ? undefined : run.phases[lane].find((phase) => phase.step === step && phase.role);
};

/** Return as many of *texts* as fit into *letters*, and the number of the others. */
function fitting(texts, letters) {
  let count = 1;
  const line = () => texts.slice(0, count).join(" · ") + (count < texts.length ? ` · ${texts.length - count} more` : "");
  while (count < texts.length && line().length <= letters) count++;
  if (line().length > letters && count > 1) count--;
  // Cut the end of the first text. Without its middle, two entries of a collection would read as one.
  const over = line().length - letters, end = texts[0].length;
  return over > 0 ? `${line().slice(0, Math.max(0, end - over - 1))}…${line().slice(end)}` : line();
}

/** Several steps in one row, which opens at a click. */
function Fold({ run, row, top, letters, open }) {
  const title = `${row.isRecovery ? "recovery phase, " : ""}${(row.last - row.first + 1).toLocaleString("en")} steps:`;
  return html`<div role="option" class="row fold" aria-selected="false" style=${{ top }} onClick=${() => open(row)}
      title=${`show steps ${row.first} to ${row.last}`}>
    <span class="number">▸</span>
    <span class="event"><b>${title}</b> ${fitting(contentsOf(run, row), letters - title.length - 2)}</span>
  </div>`;
}

function Row({ run, step, top, letters, isSelected, isInCall, broken, departs, select }) {
  const { verb, kind, rest } = eventOf(run, step);
  const data = run.steps[step - 1] || { kind: "start" };
  const phase = phaseBegun(run, step), fault = faultOf(run, step);
  const look = classNames("row", data.kind, isSelected && "selected", broken && "broken", departs && "departs",
    isInCall && "in-call",
    ["note", "network"].includes(data.kind) && data.actor === undefined && "heading",
    data.message !== undefined && isQuiet(run, step) && !broken && !fault && "quiet");
  return html`<div role="option" id=${`step-${step}`} class=${look} aria-selected=${String(isSelected)}
      aria-posinset=${step + 1} aria-setsize=${run.last + 1}
      style=${{ top }} onClick=${() => select(step)}>
    <span class="number">${broken ? "✗ " : departs ? "≠ " : ""}${step}</span>
    <span class="texts" title=${`${kind} ${rest}`.trim()}>
      <span class="event">${verb && html`<i>${verb} </i>`}${kind && html`<b>${kind}</b> `}${rest}</span>
      ${data.changes && html`<span class="changes">${fitting(data.changes.map(run.text), letters - (fault ? BADGE : 0))}</span>`}
      ${run.hasChanges && !data.changes && data.place !== undefined && html`
        <span class="changes">${fitting([`from ${run.text(data.place)}`], letters)}</span>`}
    </span>
    ${fault && html`<span class="fault" title=${data.faults.map(run.text).join("; ")}>${fault}</span>`}
    ${run.commands.length > 0 && data.outputs && html`<span class="answers">⇒ ${
      data.outputs.length > 1 ? `${data.outputs.length} answers` : run.text(data.outputs[0])}</span>`}
    ${phase && html`<span class=${`phase ${roleClass(phase.role, phase.condition)}`}>
      ${phase.condition === "up" ? phase.role : phase.condition} ${phase.term}</span>`}
  </div>`;
}

/** Scroll *box* so that a row can be seen, with some rows before and after it. No half row stands at the top. */
function scrollToRow(box, row, rowHeight) {
  const top = row * rowHeight, room = box.clientHeight - 2 * rowHeight;
  const scrollTo = (place) => { box.scrollTop = Math.ceil(place / rowHeight) * rowHeight; };
  if (top < box.scrollTop + rowHeight) scrollTo(top - Math.min(3 * rowHeight, room / 3));
  else if (top > box.scrollTop + room - rowHeight) scrollTo(top - room + Math.min(4 * rowHeight, room / 3));
}

/** A bracket beside the steps that repeat for ever. */
function Loop({ run, rowOf, rowHeight }) {
  if (run.loop === null) return null;
  const [first, last] = run.loop.map(rowOf);
  const place = { top: `${(first + 0.15) * rowHeight}px`, height: `${(last - first + 0.7) * rowHeight}px` };
  return html`<div class="loop" style=${place} title="these steps repeat">∞</div>`;
}

/** Return the rows, and the functions that open and close folds. The selected step and its call are never folded. */
function useRows(run, selected, marked) {
  const ranks = useMemo(() => ranksOf(run, marked), []);
  const [{ opened, showsAll }, setFolds] = useState({ opened: [], showsAll: !canFold(run) });
  const seen = useRef([]); // what was selected stays open, so that no row moves under the pointer
  const [rows, rowOf] = useMemo(() => {
    for (const step of showsAll ? [] : callAt(run, selected)?.steps ?? [selected]) {
      if (!seen.current.some(({ first }) => first === step)) seen.current.push({ first: step, last: step });
    }
    const found = rowsOf(run, ranks, [...opened, ...seen.current], showsAll);
    return [found, rowFinder(found)];
  }, [opened, showsAll, showsAll ? 0 : selected]);
  const toggle = () => {
    seen.current = [];
    setFolds({ opened: [], showsAll: !showsAll });
  };
  return { rows, rowOf, showsAll, toggle, open: (row) => setFolds({ opened: [...opened, row], showsAll }) };
}

/** The list. *broken* and *departing* are sets of steps, and *marked* has those to look at first. */
function Steps({ run, selected, select, broken, departing, marked }) {
  const scroller = useRef(null);
  const { rows, rowOf, showsAll, toggle, open } = useRows(run, selected, marked);
  const rowHeight = run.hasChanges ? 40 : run.last <= FEW_STEPS ? 30 : showsAll ? 24 : 22;
  const [view, setView] = useState({ top: 0, rows: 40, width: 700 });
  const look = () => {
    const { scrollTop, clientHeight, clientWidth: width } = scroller.current;
    const next = { top: Math.floor(scrollTop / rowHeight), rows: Math.ceil(clientHeight / rowHeight), width };
    setView((now) => (Object.keys(next).some((name) => next[name] !== now[name]) ? next : now));
  };
  useLayoutEffect(() => {
    const observer = new ResizeObserver(look);
    observer.observe(scroller.current);
    return () => observer.disconnect();
  }, []);
  useLayoutEffect(() => {
    scrollToRow(scroller.current, rowOf(selected), rowHeight);
    look();
  }, [selected, showsAll]);

  const first = Math.max(0, Math.min(view.top, rows.length - 1) - SPARE);
  const drawn = rows.slice(first, view.top + view.rows + SPARE + 1);
  const pitch = lanePitch(run, view.width);
  const letters = Math.floor((view.width - pitch * run.lanes.length - NUMBER) / WIDE_LETTER);
  const callSteps = callAt(run, selected)?.steps ?? [];
  const drawRow = (row, place) => {
    const step = row.first, common = { key: `${step} ${row.last}`, run, letters, top: `${(first + place) * rowHeight}px` };
    return isFold(row) ? html`<${Fold} ...${common} row=${row} open=${open} />`
      : html`<${Row} ...${common} step=${step} select=${select} isSelected=${step === selected}
          isInCall=${callSteps.includes(step)} broken=${broken.has(step)} departs=${departing.has(step)} />`;
  };
  const sizes = { "--lanes": `${pitch * run.lanes.length}px`, "--row": `${rowHeight}px` };
  return html`<div class="steps" ref=${scroller} onScroll=${look}>
    <div class="lanes">
      <span>step${canFold(run) && html`<button type="button" onClick=${toggle}>
        ${showsAll ? "fold routine steps" : `show all ${run.last.toLocaleString("en")}`}</button>`}</span>
      ${run.hasRoles && html`<span>${run.hasTerms ? "role and term" : "role"}</span>`}
      <div>${run.lanes.map((name) => html`<b title=${name} style=${{ width: `${pitch}px` }}>${name}</b>`)}</div>
    </div>
    <div class=${classNames("list", run.hasChanges && "two-lines")}
        role="listbox" aria-label="steps" tabindex="0" aria-activedescendant=${`step-${selected}`}
        style=${{ height: `${rows.length * rowHeight}px`, ...sizes }}>
      ${drawn.map(drawRow)}
      <${Loop} run=${run} rowOf=${rowOf} rowHeight=${rowHeight} />
      ${run.faultsEnd !== null && html`
        <div class="faults-end" style=${{ top: `${(rowOf(run.faultsEnd) + 1) * rowHeight}px` }}></div>`}
      <div class="drawing" role="presentation" style=${{ top: `${first * rowHeight}px` }}>
        <${Diagram} run=${run} rows=${drawn} first=${first} rowOf=${rowOf} selected=${selected} pitch=${pitch}
          rowHeight=${rowHeight} broken=${broken} />
      </div>
    </div>
  </div>`;
}

export { Steps };
