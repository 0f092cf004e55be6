/* The page of `raftframe explore`. It keeps no state of the run: a click sends a line, and the answer is the view. */

import { html, render, useLayoutEffect, useRef, useState } from "./preact.js";
import { ask } from "./ask.js";
import { Choices } from "./choices.js";
import { Cluster, FieldTable } from "./cluster.js";
import { Clients, LineForm } from "./forms.js";
import { useKeys } from "./keys.js";
import { HelpDialog, SaveDialog, SearchPanel } from "./panels.js";
import { RunList } from "./run_list.js";
import { inTurn } from "./turns.js";

const LOG_COLUMNS = 12;
const CARD_WIDTH = 176;
const CHOICES_WIDTH = 456; // pixels, at least, with the space at the edges

/** Return a sentence about what the selected line did, for people who cannot see the marks. */
function describeStep(view, node) {
  const changes = view.actors.filter((actor) => (actor.changed || []).length > 0)
    .map((actor) => `${actor.name}: ${actor.changed.map((name) => `${name} ${actor.fields[name]}`).join(", ")}`);
  const broken = node.broken.map((each) => `${each.name} is violated`);
  return [node.text, ...broken, ...(changes.length ? changes : ["no server changed"])].join(". ");
}

function Status({ broken, takesCommands }) {
  const [first, ...others] = broken;
  if (!first) {
    const words = takesCommands ? "all properties of Raft hold" : "no property is violated";
    return html`<p class="status good">✓ ${words}</p>`;
  }
  const more = others.length > 0 ? ` (and ${others.length} more)` : "";
  return html`<p class="status bad">✗ ${first.name}: ${first.reason}${more}</p>`;
}

/** The user's own fields, if the system shows only a view of its actors. */
function OwnFields({ actors }) {
  const names = [...new Set(actors.flatMap(({ own }) => Object.keys(own)))];
  const columns = actors.map(({ name, condition, fields, own, previousOwn: before = own }) => (
    { name, condition, before, fields: { ...fields, ...own }, changed: names.filter((one) => own[one] !== before[one]) }));
  return names.length > 0 && html`<details class="own-fields" open><summary>Your fields</summary>
    <${FieldTable} actors=${columns} names=${names} /></details>`;
}

/** Return whether the choices need a row of their own, because the logs or fields leave them no room. */
function useNarrow(main, actors) {
  const [width, setWidth] = useState(2000);
  useLayoutEffect(() => {
    const measure = () => setWidth(main.current.clientWidth);
    const observer = new ResizeObserver(measure);
    observer.observe(main.current);
    measure(); // now: buttons that move later lose the focus
    return () => observer.disconnect();
  }, []);
  const hasLogs = actors.some(({ log }) => log);
  const lengths = actors.map(({ log, fields }) => log ? log.snapshot_index + log.entries.length
    : Object.keys(fields).length);
  const columns = Math.min(LOG_COLUMNS, Math.max(1, ...lengths));
  return width < CARD_WIDTH + (hasLogs ? 58 : 90) * columns + CHOICES_WIDTH;
}

/** Return the run as the page knows it, and functions that ask the server for more. */
function useRun(first) {
  const [nodes, setNodes] = useState(first.nodes);
  const [view, setView] = useState(first);
  const [message, setMessage] = useState(first.note ? { text: first.note, bad: true } : null);
  const [progress, setProgress] = useState(null); // of a running search
  const now = useRef(null); // what the page shows when an action has its turn
  now.current = { nodes, selected: view.selected };
  const show = (answer) => {
    setNodes((known) => [...known, ...answer.nodes.filter((each) => each.number >= known.length)]);
    setView((before) => ({ ...before, ...answer }));
  };
  /** Do *work*. Return whether the server could answer; if not, show why. */
  const attempt = async (work) => {
    setMessage(null);
    try {
      await work();
      return true;
    } catch (error) {
      setMessage({ text: error.message, bad: true });
      return false;
    }
  };
  /** Ask a question with the *details* that belong to the line that is selected then. */
  const change = (question, details) => inTurn(() => attempt(async () => {
    const { nodes: known, selected } = now.current;
    show(await ask(question, { known: known.length, ...details(known[selected]) }));
  }));
  /** Show the progress of the search that *begin* starts, and then its result. Return whether it has found a run. */
  const follow = async (begin) => {
    let answer = {};
    setProgress("starting ...");
    await attempt(async () => {
      answer = await begin();
      while (answer.result === undefined) {
        setProgress(answer.progress);
        answer = await ask("progress", { known: now.current.nodes.length });
      }
      show(answer);
      setMessage({ text: answer.result, bad: false });
    });
    setProgress(null);
    return answer.is_found;
  };
  const search = (request) => follow(() => inTurn(() => ask("search", { node: now.current.selected, ...request })));
  useLayoutEffect(() => { if (first.progress) follow(() => first); }, []); // the page was opened during a search
  const execute = (line) => change("execute", (node) => ({ node: node.number, line }));
  const select = (number) => change("select", () => ({ node: number }));
  const back = () => change("select", (node) => ({ node: node.parent ?? node.number }));
  return { nodes, view, message, progress, execute, select, back, search, closeMessage: () => setMessage(null) };
}

function Explorer({ first }) {
  const run = useRun(first);
  const { nodes, view, message, execute, select, back } = run;
  const [panel, setPanel] = useState(first.progress ? "search" : ""); // "search", "save", "help" or nothing
  const [lineInput, cursor, main] = [useRef(null), useRef(null), useRef(null)];
  const isNarrow = useNarrow(main, view.actors);
  const node = nodes[view.selected];
  const open = (name) => inTurn(() => setPanel(name));
  const close = () => setPanel("");
  const drop = () => document.activeElement.dataset.drop && execute(document.activeElement.dataset.drop);
  const search = async (request) => await run.search(request) && close();
  const showsSearch = panel === "search" || run.progress !== null; // it has the button that stops a search
  const example = first.example || view.actors.flatMap(({ steps }) => steps).find((one) => !one.is_quiet)?.line;
  useKeys({
    u: back, d: drop, s: () => open("save"), f: () => open("search"), "?": () => open("help"),
    "/": () => lineInput.current.focus(),
  }, cursor, [view.selected, isNarrow]);

  const actors = view.actors.map((actor) => ({ ...actor, log: actor.log || undefined }));
  const choices = (actor) => html`<${Choices} actor=${actor} execute=${execute} cursor=${cursor} />`;
  return html`
    <header>
      <div class="title">
        <h1>${first.title}</h1><${Status} broken=${view.broken} takesCommands=${first.takes_commands} />
      </div>
      <div class="tools">
        <button type="button" onClick=${back} aria-disabled=${node.parent === null} title="go back (u)">← back</button>
        <${LineForm} execute=${execute} inputRef=${lineInput} example=${example ?? "settle"} />
        <button type="button" onClick=${() => setPanel(panel === "search" ? "" : "search")}
          aria-expanded=${showsSearch} title="search from here (f)">search from here</button>
        <button type="button" onClick=${() => open("save")} title="save (s)">save</button>
        <button type="button" onClick=${() => open("help")} title="keys (?)" aria-label="help">?</button>
      </div>
      ${showsSearch && html`<${SearchPanel} first=${first} progress=${run.progress} start=${search}
        stop=${() => ask("stop")} />`}
      ${message && html`<p class=${`message ${message.bad ? "bad" : ""}`} role="alert">${message.text}
        <button type="button" aria-label="close" onClick=${run.closeMessage}>×</button></p>`}
    </header>
    <nav aria-label="the run"><${RunList} nodes=${nodes} selected=${view.selected} select=${select} /></nav>
    <main ref=${main}>
      <${Cluster} actors=${actors} heading=${node.line ? `after line ${node.line}` : "now"} aside=${choices}
        asideHeading="what can happen next" asideBelow=${isNarrow} />
      ${first.takes_commands && html`<${Clients} clients=${view.clients} actors=${view.actors} execute=${execute}
        hint=${first.example.startsWith("client") ? "command, such as credit 5" : "command"} />`}
      <${OwnFields} actors=${view.actors} />
    </main>
    <div id="news" class="unseen" aria-live="polite">${describeStep(view, node)}</div>
    ${panel === "save" && html`<${SaveDialog} first=${first} view=${view} node=${node} close=${close} />`}
    ${panel === "help" && html`<${HelpDialog} close=${close} />`}`;
}

const page = document.getElementById("page");
try {
  const first = await ask("open");
  document.title = `${first.title} · raftframe explore`;
  page.textContent = "";
  render(html`<${Explorer} first=${first} />`, page);
} catch (error) {
  page.textContent = error.message;
}
