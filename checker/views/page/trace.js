/* The trace page. The header is in the HTML; this script draws the steps and the cluster, and moves between steps. */

import { html, render, useLayoutEffect, useMemo, useState } from "./preact.js";
import { clusterAfter, readRun } from "./run.js";
import { Moment } from "./moment.js";
import { Steps } from "./steps.js";
import { tellStep } from "./sentences.js";

const LONG_LOG = 6; // entries; more need a wider place for the cluster
const PAGE = 20; // steps that the keys Page Up and Page Down move
const run = readRun(JSON.parse(document.getElementById("data").textContent));
const links = [...document.querySelectorAll("header a")];
const broken = new Set(run.violations.map(([step]) => step));
// The header has no link to the step that the page opens at.
const landmarks = [...links.map((link) => Number(link.dataset.step)), ...(broken.size > 0 ? [run.opens] : []),
  ...(run.blamed ? [run.blamed] : []), ...run.losses].sort((one, other) => one - other);
const departing = new Set(run.steps.flatMap((step, place) => (step.departure ? [place + 1] : [])));
const varying = new Set(run.steps.flatMap((step) => Object.values((run.described ? step.fields : step.changed) || {}))
  .flatMap((fields) => (run.described ? Object.keys(fields) : fields)).map(run.text));

const within = (step) => Math.max(0, Math.min(run.last, step));

/** Return the step in the address, as in `#step=7`, or the one that the page opens at. */
function stepInAddress() {
  const step = Number.parseInt(new URLSearchParams(location.hash.slice(1)).get("step"), 10);
  return within(Number.isNaN(step) ? run.opens : step);
}

const MOVES = {
  ArrowDown: 1, ArrowRight: 1, j: 1, PageDown: PAGE, End: Infinity,
  ArrowUp: -1, ArrowLeft: -1, k: -1, PageUp: -PAGE, Home: -Infinity,
};
const isKey = (key) => key in MOVES || key === "n" || key === "p";

/** Return the step that *key* leads to from *step*. */
function stepAfterKey(key, step) {
  if (key === "n") return landmarks.find((landmark) => landmark > step) ?? step;
  if (key === "p") return landmarks.findLast((landmark) => landmark < step) ?? step;
  return within(step + MOVES[key]);
}

/** Check whether *event* scrolls the part of the page that has the focus. */
function isScrolling({ key, target }) {
  if (["ArrowLeft", "ArrowRight"].includes(key)) return Boolean(target.closest?.(".cluster-rows"));
  return ["PageDown", "PageUp", "Home", "End"].includes(key) && Boolean(target.closest?.(".moment"));
}

function App() {
  const [selected, select] = useState(stepInAddress);
  const actors = useMemo(() => clusterAfter(run, selected), [selected]);
  useLayoutEffect(() => {
    addEventListener("keydown", (event) => {
      if (event.ctrlKey || event.metaKey || event.altKey || isScrolling(event) || !isKey(event.key)) return;
      event.preventDefault();
      select((step) => stepAfterKey(event.key, step)); // of keys that come faster than the page is drawn, none is lost
    });
    addEventListener("hashchange", () => select(stepInAddress()));
  }, []);
  useLayoutEffect(() => {
    for (const link of links) {
      if (Number(link.dataset.step) === selected) link.setAttribute("aria-current", "step");
      else link.removeAttribute("aria-current");
    }
    document.getElementById("news").textContent = `step ${selected}: ${tellStep(run, selected, actors)}`;
    try { history.replaceState(null, "", `#step=${selected}`); } catch { /* some hosts of the page forbid it */ }
  }, [selected]);
  return html`<${Steps} run=${run} selected=${selected} select=${select} broken=${broken} departing=${departing}
      marked=${landmarks} />
    <${Moment} run=${run} number=${selected} actors=${actors} varying=${varying} select=${select}
      hasLandmarks=${landmarks.length > 0} hasDepartures=${departing.size > 0} />`;
}

const main = document.getElementById("run");
main.classList.toggle("long-logs", run.longest > LONG_LOG);
render(html`<${App} />`, main);
