/* The run on the left: the lines up to the selected one, those that followed it, and the other ways to go on. */

import { html, useEffect, useRef } from "./preact.js";

const MOST_LINES = 300; // on each side of the selected line
const SIGNS = { click: "›", search: "⌕" };

/** Return the numbers of the lines of one run: through the selected line, and on along the latest ways. */
function lineOf(nodes, children, selected, latest) {
  const run = [];
  for (let number = selected; number !== null; number = nodes[number].parent) run.unshift(number);
  for (let next = children[selected]; next.length > 0; next = children[run[run.length - 1]]) {
    run.push(next.includes(latest[run[run.length - 1]]) ? latest[run[run.length - 1]] : next.at(-1));
  }
  return run;
}

const firstLine = (text) => text.includes("\n") ? `${text.split("\n")[0]} …` : text;

function Line({ node, isSelected, isAhead, others, nodes, select, current }) {
  const classes = ["entry-line", isSelected ? "selected" : "", isAhead ? "ahead" : ""].join(" ");
  return html`<li>
    <button type="button" ref=${isSelected ? current : null} class=${classes} aria-current=${isSelected ? "step" : null}
        onClick=${() => select(node.number)}>
      <span class="number">${node.line || SIGNS[node.origin] || ""}</span>
      <span title=${node.text}>${firstLine(node.text)}</span></button>
    ${node.broken.map((each) => html`<p class="broken" title=${each.reason}>✗ ${each.name}: ${each.reason}</p>`)}
    ${others.length > 0 && html`<ul class="branches">${others.map((number) => html`
      <li><button type="button" onClick=${() => select(number)}>or ${firstLine(nodes[number].text)}</button></li>`)}
    </ul>`}
  </li>`;
}

/** Scroll the list, and not the page around it, so that a line can be seen with the properties that it broke. */
function scrollToLine(line) {
  const list = line.closest("nav");
  const [seen, frame] = [line.getBoundingClientRect(), list.getBoundingClientRect()];
  const [above, below] = [seen.top - frame.top, seen.bottom - frame.bottom];
  list.scrollTop += above < 0 ? above : Math.max(0, Math.min(above, below));
}

function RunList({ nodes, selected, select }) {
  const current = useRef(null);
  const latest = useRef({}); // the way that was taken last after each line
  for (let { number, parent } = nodes[selected]; parent !== null; { number, parent } = nodes[parent]) {
    latest.current[parent] = number;
  }
  useEffect(() => {
    const show = () => scrollToLine(current.current.parentElement);
    show();
    window.addEventListener("resize", show);
    return () => window.removeEventListener("resize", show);
  }, [selected]);
  const children = nodes.map(() => []);
  for (const node of nodes) if (node.parent !== null) children[node.parent].push(node.number);
  const others = (number) => nodes[number].parent === null ? []
    : children[nodes[number].parent].filter((other) => other !== number);
  const run = lineOf(nodes, children, selected, latest.current);
  const place = run.indexOf(selected);
  const first = Math.max(0, place - MOST_LINES);
  const shown = run.slice(first, place + MOST_LINES + 1);
  const left = run.length - first - shown.length;
  return html`<ol class="run">
    ${first > 0 && html`<li class="more">${first} lines before</li>`}
    ${shown.map((number, index) => html`<${Line} key=${number} node=${nodes[number]} nodes=${nodes} select=${select}
      current=${current} isSelected=${number === selected} isAhead=${first + index > place}
      others=${others(number)} />`)}
    ${nodes.length === 1 && html`<li class="more">Choose what happens next. Each click adds a line here.</li>`}
    ${left > 0 && html`<li class="more">${left} more lines</li>`}
  </ol>`;
}

export { RunList };
