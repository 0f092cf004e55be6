/* Folds the routine steps of a long run, so that the rest fits on a screen.

   Each step has a rank: 0 for what broke, up to ROUTINE for a step that changed nothing. A range of steps shows as many
   ranks as fit, and folds the steps between them. An opened fold is laid out in the same way.

   If an application has failed, Raft's own messages are folded in a short run too, and the clients' steps stay.
   In the recovery phase of a stuck cluster, only the idle steps are folded. */

import { eventOf, isQuiet } from "./run.js";

const SCREENFUL = 34; // rows
const SHORT_RUN = 60; // steps, which are never folded
const SHORT_LOOP = 12; // steps, which are never folded either
const LEAST = 3; // steps of a fold
const PIECES = 12; // of a range in which no step stands out
const LEAD_UP = 4; // steps before a violation that always show
const ROUTINE = 6;
const CLIENTS = 3; // the last rank that shows if an application has failed

const hasFailedApplication = (run) => run.commands.length > 0 && run.violations.length > 0;
const isRequest = (run, step) => step.kind === "local" && run.text(step.text).startsWith("client ");

/** Return the rank of each step. *marked* has the steps to look at first. */
function ranksOf(run, marked) {
  const roles = new Map(run.phases.flat().filter(({ role }) => role).map(({ step, role }) => [step, role]));
  const ranks = [0, ...run.steps.map((step, place) => {
    if (step.kind === "note") return run.text(step.text).startsWith("section") ? 1 : 3;
    const isElected = roles.get(place + 1) === "leader" && !hasFailedApplication(run);
    if (isElected || step.faults || ["crash", "restart", "network"].includes(step.kind)) return 2;
    if (step.outputs || isRequest(run, step) || step.departure || ["pause", "resume"].includes(step.kind)) return CLIENTS;
    if (roles.has(place + 1) || step.logs || step.place !== undefined) return 4;
    return isQuiet(run, place + 1) ? ROUTINE : 5;
  })];
  const hasLeadUp = run.violations.length > 0 && !hasFailedApplication(run);
  const leadUp = hasLeadUp ? Array.from({ length: LEAD_UP }, (_, back) => run.opens - back - 1) : [];
  const loop = run.loop ?? [];
  if (run.loop && loop[1] - loop[0] < SHORT_LOOP) ranks.fill(0, loop[0], loop[1]);
  for (const step of [...marked, ...leadUp, ...loop, run.opens, run.last]) if (step in ranks) ranks[step] = 0;
  return ranks;
}

const single = (step) => ({ first: step, last: step });

/** Return the rows of the steps from *first* to *last* that show all ranks up to *rank*. */
function rowsUpTo(ranks, first, last, rank) {
  const rows = [];
  for (let step = first; step <= last;) {
    let end = step;
    while (end <= last && ranks[end] > rank) end++;
    if (end - step >= LEAST) rows.push({ first: step, last: end - 1 });
    else for (let one = step; one < end; one++) rows.push(single(one));
    if (end <= last) rows.push(single(end));
    step = end + 1;
  }
  return rows;
}

/** Return the steps from *first* to *last* as folds of equal length. */
function inPieces(first, last) {
  const count = last - first + 1, pieces = Math.min(PIECES, Math.ceil(count / SCREENFUL));
  const edge = (number) => first + Math.round((count * number) / pieces);
  return Array.from({ length: pieces }, (_, number) => ({ first: edge(number), last: edge(number + 1) - 1 }));
}

function layOut(ranks, first, last) {
  const count = last - first + 1;
  if (count <= SCREENFUL) return rowsUpTo(ranks, first, last, ROUTINE);
  let rank = ROUTINE - 1;
  while (rank > 0 && rowsUpTo(ranks, first, last, rank).length > SCREENFUL) rank--;
  const rows = rowsUpTo(ranks, first, last, rank);
  return rows.length > 1 ? rows : inPieces(first, last);
}

const isFold = (row) => row.last > row.first;
const canFold = (run) => run.last > SHORT_RUN || hasFailedApplication(run) || Boolean(run.recovery);

/** Return the rows of the run: `{first, last}` each. A fold is open if it has one of the steps in *opened*. */
function rowsOf(run, ranks, opened, showsAll) {
  if (showsAll) return rowsUpTo(ranks, 0, ranks.length - 1, ROUTINE);
  const open = (rows) => rows.flatMap((row) => {
    const isOpen = isFold(row) && opened.some(({ first: from, last: to }) => row.first <= from && to <= row.last);
    return isOpen ? open(layOut(ranks, row.first, row.last)) : [row];
  });
  if (run.recovery) {
    const between = (from, to) => (to - from >= SHORT_RUN ? layOut(ranks, from, to) : rowsUpTo(ranks, from, to, ROUTINE));
    return open([...between(0, run.recovery[0][0] - 1), ...run.recovery.flatMap(([first, last], place) => [
      { first, last, isRecovery: true }, ...between(last + 1, (run.recovery[place + 1]?.[0] ?? run.last + 1) - 1)])]);
  }
  return open(hasFailedApplication(run) ? rowsUpTo(ranks, 0, run.last, CLIENTS) : layOut(ranks, 0, run.last));
}

/** Return a function from a step to the number of its row. */
function rowFinder(rows) {
  const places = rows.flatMap(({ first, last }, place) => Array(last - first + 1).fill(place));
  return (step) => places[step];
}

/** Return what happens in a fold, the most frequent first: `["12 AppendEntries", "3 heartbeat"]`. */
function contentsOf(run, { first, last }) {
  const counts = new Map(), calls = new Set(run.calls.map((call) => call.first));
  for (let step = first; step <= last; step++) {
    const { verb, kind, rest } = eventOf(run, step);
    const name = run.steps[step - 1].kind === "note" ? "note" : calls.has(step) ? "call" : verb ||
      kind || rest.replace(/^deliver /, "").split(" ")[0];
    counts.set(name, (counts.get(name) || 0) + 1);
  }
  return [...counts].sort((one, other) => other[1] - one[1]).map(([name, count]) => `${count} ${name}`);
}

export { canFold, contentsOf, isFold, ranksOf, rowFinder, rowsOf };
