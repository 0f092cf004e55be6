/* The panels of the explorer: a search, the file to save, and the keys. */

import { html, useEffect, useLayoutEffect, useRef, useState } from "./preact.js";
import { ask, token } from "./ask.js";

/** A field with a long text. */
const TextField = ({ label, value, hint, change }) => html`<label>${label}
  <input class="wide" value=${value} placeholder=${hint} onInput=${(event) => change(event.target.value)} /></label>`;

const NumberField = ({ label, value, least, change }) => html`<label>${label}
  <input type="number" min=${least} required value=${value}
    onInput=${(event) => change(event.target.value && Number(event.target.value))} /></label>`;

/** Return the values of the search's form, and a function that changes some. They outlast the panel and a reload. */
function useSearchForm(first) {
  const usual = { isExhaustive: false, bounds: first.budgets, goal: "", commands: "", time_s: first.time_s };
  const [values, setValues] = useState(() => JSON.parse(sessionStorage.getItem(token)) ?? usual);
  useLayoutEffect(() => sessionStorage.setItem(token, JSON.stringify(values)), [values]);
  return [values, (changes) => setValues((before) => ({ ...before, ...changes }))];
}

function SearchPanel({ first, progress, start, stop }) {
  const [{ isExhaustive, bounds, goal, commands, time_s }, change] = useSearchForm(first);
  const isRunning = progress !== null;
  const button = useRef(null);
  useLayoutEffect(() => button.current.focus(), []);
  const submit = (event) => {
    event.preventDefault();
    if (isRunning) stop();
    else start({ goal, time_s, ...(isExhaustive && { bounds, commands }) });
  };
  const kind = (value, label) => html`<label><input type="radio" name="kind" checked=${isExhaustive === value}
    onChange=${() => change({ isExhaustive: value })} />${label}</label>`;
  const exceptions = first.without.length > 0 ? ` except ${first.without.join(", ")}` : "";
  return html`<form class="search" onSubmit=${submit} aria-label="search from here">
    <fieldset disabled=${isRunning}>
      ${kind(false, `random runs with every fault${exceptions}`)}${kind(true, "every run within bounds")}
      <${TextField} label="until" value=${goal} hint="a property is violated" change=${(goal) => change({ goal })} />
      <${NumberField} label="seconds" least="1" value=${time_s} change=${(time_s) => change({ time_s })} />
      ${isExhaustive && html`<div class="bounds">
        ${Object.keys(bounds).map((name) => html`<${NumberField} label=${name} least="0" value=${bounds[name]}
          change=${(most) => change({ bounds: { ...bounds, [name]: most } })} />`)}
        ${first.takes_commands && html`<${TextField} label="clients send" value=${commands}
          hint=${first.example ? "c1 credit 5, c2 debit 3" : "c1 COMMAND, c2 ..."} change=${(commands) => change({ commands })} />`}</div>`}
    </fieldset>
    <button type="submit" class="main" ref=${button}>${isRunning ? "stop" : "search"}</button>
    ${isRunning && html`<span class="progress" role="status">${progress}</span>`}
  </form>`;
}

function Dialog({ title, close, children }) {
  const dialog = useRef(null);
  useLayoutEffect(() => dialog.current.showModal(), []);
  return html`<dialog ref=${dialog} onClose=${close} aria-label=${title}>
    <h2>${title}</h2>${children}
  </dialog>`;
}

const focus = (element) => element && element.focus();

function SaveDialog({ first, view, node, close }) {
  const [broken] = node.origin === "file" ? [] : view.broken; // the title of a counterexample has a meaning
  const [title, setTitle] = useState(broken ? `${broken.name} - ${broken.reason.split("\n")[0]}` : first.title);
  const [name, setName] = useState(view.file);
  const [file, setFile] = useState({});
  const [saved, setSaved] = useState(null);
  const details = { node: view.selected, title, name };
  const attempt = async (question, use) => {
    try {
      use(await ask(question, details));
    } catch (error) {
      setFile({ error: error.message });
    }
  };
  useEffect(() => {
    const waiting = setTimeout(() => attempt("preview", setFile), 150); // until the name is typed
    return () => clearTimeout(waiting);
  }, [title, name]);
  const submit = (event) => {
    event.preventDefault();
    attempt("save", setSaved);
  };
  if (saved) {
    return html`<${Dialog} title="Saved" close=${close}><p><code>${saved.path}</code></p>
      <p>A run of it ends with <b>${saved.outcome}</b></p>
      <p>In the folder of <code>raftframe explore</code>: <code class="command-line">${saved.command}</code></p>
      <form method="dialog"><button class="main" ref=${focus}>close</button></form></${Dialog}>`;
  }
  return html`<${Dialog} title="Save this run" close=${close}>
    <form onSubmit=${submit}>
      <label>title <input value=${title} onInput=${(event) => setTitle(event.target.value)} /></label>
      <label>new file
        <input value=${name} onInput=${(event) => setName(event.target.value)} spellcheck=${false} /></label>
      <p class="hint">End the name in .scenario, in .py for pytest, or in .json for a trace.</p>
      ${file.error ? html`<p class="bad" role="alert">${file.error}</p>`
        : html`<pre tabindex="0">${file.text || "..."}</pre>
          <p>A run of this file ends with <b>${file.outcome || "..."}</b></p>`}
      <div class="buttons">
        <button type="button" onClick=${(event) => event.target.closest("dialog").close()}>cancel</button>
        <button type="submit" class="main">save</button></div>
    </form>
  </${Dialog}>`;
}

const KEYS = [["j", "next choice"], ["k", "choice before"], ["Enter", "do it"], ["d", "drop the message"],
  ["u", "go back"], ["/", "type a line"], ["f", "search from here"], ["s", "save"],
  ["Esc", "leave a field or a panel"]];

function HelpDialog({ close }) {
  return html`<${Dialog} title="Keys" close=${close}>
    <dl class="keys">${KEYS.map(([key, words]) => html`<dt><kbd>${key}</kbd></dt><dd>${words}</dd>`)}</dl>
    <p>Each click is a line of the scenario. The file that you save has these lines.</p>
    <form method="dialog"><button class="main">close</button></form>
  </${Dialog}>`;
}

export { HelpDialog, SaveDialog, SearchPanel };
