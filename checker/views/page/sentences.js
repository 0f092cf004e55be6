/* Says in words what a step did: "s2 voted for s1, term 1". */

import { eventOf, hasChanged, isOwn, messageLine } from "./run.js";

const SHORT = 40; // characters of a value in a sentence
const VERBS = { role: "is", voted_for: "voted for", leader: "follows", commit: "committed up to" };

/** Return the difference of two logs in words: "removed 2 entries, stored credit 5 at index 4". */
function tellLog({ log, previousLog }) {
  const old = previousLog.entries.slice(Math.max(0, log.snapshot_index - previousLog.snapshot_index));
  const differs = log.entries.findIndex((entry, place) => entry !== old[place]);
  const kept = differs < 0 ? log.entries.length : differs;
  const removed = old.length - kept, stored = log.entries.slice(kept);
  return [
    log.snapshot_index > previousLog.snapshot_index && `has a snapshot up to index ${log.snapshot_index}`,
    removed > 0 && `removed ${removed === 1 ? "an entry" : `${removed} entries`}`,
    stored.length === 1 && `stored ${stored[0].text} at index ${log.snapshot_index + kept + 1}`,
    stored.length > 1 && `stored ${stored.length} entries`,
  ].filter(Boolean);
}

/** Return what changed at *actor*, or "": first what a server of Raft did, then other fields by their names.

   A server that votes for itself or follows itself is a candidate or a leader, which its role says. */
function tellActor({ name, fields, changed, log, previousLog }) {
  const news = changed.filter((field) => ![undefined, "-", name].includes(fields[field]));
  const deeds = Object.entries(VERBS).filter(([field]) => news.includes(field))
    .map(([field, verb]) => `${verb} ${fields[field]}`);
  const isInLog = (field) => log && ["log", "snapshot"].includes(field);
  const tell = (field) => `${field} ${(fields[field] ?? "").length > SHORT ? "changed" : fields[field] ?? "absent"}`;
  const others = news.filter((field) => !(field in VERBS) && !isInLog(field) && !isOwn(field)).map(tell);
  const told = [...deeds, ...(previousLog ? tellLog({ log, previousLog }) : []), ...others];
  const own = changed.filter(isOwn);
  if (told.length === 0) return own.length === 0 ? "" : `${name}: ${own.map(tell).join(", ")}`;
  return `${name}${told[0] === others[0] ? ":" : ""} ${told.join(", ")}`;
}

/** Return what step *number* did to *actors*, the cluster after it. */
function tellStep(run, number, actors) {
  if (number === 0) return "initial state";
  const step = run.steps[number - 1];
  const told = actors.map(tellActor).filter(Boolean);
  if (told.length > 0) return told.join("; ");
  if (step.kind === "drop") return "the message is lost";
  if (step.kind === "duplicate") return "the message will arrive twice";
  if (step.kind === "note" || step.kind === "network") return eventOf(run, number).rest;
  if (!hasChanged(run, number)) {
    if (run.described) return "nothing changed";
    const [first, ...others] = (step.sent ?? []).map((message) => Object.values(messageLine(run, message)).join(" "));
    return `no field changed${first ? `; sends ${first}` : ""}${others.length > 0 ? ` and ${others.length} more` : ""}`;
  }
  const marks = (step.marks || []).map((mark) => run.text(mark).replaceAll("_", " "));
  return marks.length > 0 ? `${run.lanes[step.actor]} ${marks.join(", ")}` : "something changed that no field shows";
}

export { tellStep };
