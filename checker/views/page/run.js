/* Reads the data of a page, which `checker/views/page_data.py` describes, and computes the cluster after any step. */

const CONDITION_AFTER = { crash: "down", restart: "up", pause: "paused", resume: "up" };
const FAULTS = [["crashed_in_write", "crash"], ["write_failed", "I/O error"]]; // as in `write_faults.py`

/** Check whether a field is one of the user's own, which `checker/views/own_fields.py` adds. */
const isOwn = (name) => name.startsWith("self.");

/** Return the run with texts in place of their numbers. The fields of a step keep their compact form. */
function readRun(data) {
  const text = (place) => data.texts[place];
  const messages = data.messages.map(([source, target, kind, rest, sent, own]) => (
    { source, target, kind: text(kind), rest: text(rest), own: text(own), sent, endings: [] }));
  data.steps.forEach(({ kind, message, lost = [] }, place) => {
    const end = (number, arrived) => messages[number].endings.push({ step: place + 1, arrived });
    if (message !== undefined && ["deliver", "drop"].includes(kind)) end(message, kind === "deliver");
    for (const number of lost) end(number, false);
  });
  const entries = data.entries.map(([term, command]) => ({ term, text: text(command) }));
  const calls = data.calls.map((call) => readCall(call, text));
  const run = { ...data, text, messages, entries, calls, last: data.steps.length };
  const phases = readPhases(run);
  const hasRoles = phases.flat().some(({ role }) => role);
  const hasTerms = phases.flat().some(({ term }) => term);
  const hasChanges = data.steps.some((step) => step.changes);
  return { ...run, phases, hasRoles, hasTerms, hasChanges,
    longest: longestLog(run), longestEvent: longestEvent(run, phases) };
}

/** Return a call of a client. Its `steps` are the call, the arrivals of its request, and the reply. */
function readCall([lane, first, last, operation, outcome, result, isUnexplained, arrivals], text) {
  const isAbandoned = text(result) === "timed out"; // its last step is the client's next call
  const steps = [first, ...arrivals, ...(isAbandoned || outcome === "open" ? [] : [last])].sort((one, other) => one - other);
  return { lane, first, last, operation: text(operation), outcome, result: text(result), isUnexplained, isAbandoned,
    arrival: arrivals[0], steps };
}

/** Return the length of the longest event, with the role and term that may stand behind it. */
function longestEvent(run, phases) {
  const lengths = run.steps.map((_, place) => Object.values(eventOf(run, place + 1)).join(" ").length);
  for (const { step, role, term } of phases.flat()) {
    if (step > 0 && role) lengths[step - 1] += `${role} ${term}`.length + 3;
  }
  return lengths.reduce((most, length) => Math.max(most, length), 0);
}

/** Return the phases of each lane: its role, term and condition from a step on. */
function readPhases(run) {
  const phases = run.lanes.map(() => []);
  const [role, term] = ["role", "term"].map((name) => run.texts.indexOf(name));
  const add = (lane, step, change) => {
    const before = phases[lane][phases[lane].length - 1] || { role: "", term: "", condition: "up" };
    const next = { ...before, ...change, step };
    if (before.step === step) phases[lane].pop(); // a restart changes the condition and the role
    else if (step > 0 && ["role", "term", "condition"].every((name) => next[name] === before[name])) return;
    phases[lane].push(next);
  };
  const read = (fields) => ({
    ...(fields && role in fields ? { role: run.text(fields[role]) || "" } : {}),
    ...(fields && term in fields ? { term: run.text(fields[term]) || "" } : {}),
  });
  run.lanes.forEach((_, lane) => add(lane, 0, read(run.before[lane])));
  run.steps.forEach((step, place) => {
    for (const lane in step.fields) add(lane, place + 1, read(step.fields[lane]));
    const condition = CONDITION_AFTER[step.kind];
    if (step.actor !== undefined && condition) add(step.actor, place + 1, { condition });
  });
  return phases;
}

/** Return the last index of the longest log of the run. */
function longestLog(run) {
  const changes = [run.logs, ...run.steps.map((step) => step.logs || {})].flatMap(Object.values);
  return changes.reduce((most, [kept, appended]) => Math.max(most, kept + appended.length), 0);
}

function changeLog(run, log, [kept, appended, commit, snapshotIndex, snapshotTerm]) {
  log.entries.splice(0, snapshotIndex - log.snapshot_index);
  log.entries.length = Math.min(log.entries.length, kept - snapshotIndex);
  for (const entry of appended) log.entries.push(run.entries[entry]);
  Object.assign(log, { commit, snapshot_index: snapshotIndex, snapshot_term: snapshotTerm });
}

/** Apply *change* to *fields*, and return the names that differ. */
function changeFields(run, fields, change) {
  return Object.entries(change).map(([name, value]) => {
    if (value === null) delete fields[run.text(name)];
    else fields[run.text(name)] = run.text(value);
    return run.text(name);
  });
}

/** Return the actors after step *number*, as the component Cluster takes them. `before` has their fields before it,
   and `changedAt` the step that changed each field last. */
function clusterAfter(run, number) {
  const actors = run.actors.map((name, lane) => {
    const actor = { name, fields: Object.create(null), before: {}, changed: [], changedAt: new Map(), condition: "up" };
    changeFields(run, actor.fields, run.before[lane] || {});
    if (run.logs[lane]) {
      actor.log = { entries: [], commit: 0, snapshot_index: 0, snapshot_term: 0 };
      changeLog(run, actor.log, run.logs[lane]);
    }
    return actor;
  });
  for (let place = 0; place < number; place++) {
    const step = run.steps[place], isLast = place + 1 === number;
    for (const lane in step.logs) {
      const actor = actors[lane];
      if (!actor) continue; // a trace may name others than its actors
      actor.log ??= { entries: [], commit: 0, snapshot_index: 0, snapshot_term: 0 };
      if (isLast) actor.previousLog = { ...actor.log, entries: [...actor.log.entries] };
      changeLog(run, actor.log, step.logs[lane]);
    }
    for (const lane in step.fields) {
      const actor = actors[lane];
      if (!actor) continue;
      if (isLast) actor.before = { ...actor.fields };
      const names = changeFields(run, actor.fields, step.fields[lane]);
      const changed = run.described ? names : (step.changed?.[lane] || []).map(run.text);
      for (const name of changed) actor.changedAt.set(name, place + 1);
      if (isLast) actor.changed = changed;
    }
    if (step.actor in actors && step.kind in CONDITION_AFTER) actors[step.actor].condition = CONDITION_AFTER[step.kind];
  }
  return actors;
}

/** Check whether step *number* changed the state of an actor. */
const hasChanged = (run, number) => Boolean(run.steps[number - 1][run.described ? "fields" : "changed"]);

/** Check whether step *number* did nothing of interest. Unless a system describes its states, they may have parts that
   no field shows, such as the tables of a database. So there a step counts also if it only sends something. */
function isQuiet(run, number) {
  const { sent, place, handshake } = run.steps[number - 1];
  return !hasChanged(run, number) && (run.described || handshake || (!sent && place === undefined));
}

/** Return what has hit a node within step *number*: "crash", "I/O error", or undefined. */
function faultOf(run, number) {
  const marks = (run.steps[number - 1]?.marks || []).map(run.text);
  return FAULTS.find(([mark]) => marks.includes(mark))?.[1];
}

/** Return the event of step *number* in three parts: the verb, unless it is "deliver", the message's type, the rest. */
function eventOf(run, number) {
  if (number === 0) return { verb: "", kind: "", rest: "initial state" };
  const step = run.steps[number - 1];
  if (step.text !== undefined) return { verb: "", kind: "", rest: run.text(step.text).replace(" -> ", " → ") };
  return { ...messageLine(run, step.message), verb: step.kind === "deliver" ? "" : step.kind };
}

const messageLine = (run, message) => {
  const { kind, rest } = run.messages[message];
  return { kind, rest: rest.replace(" -> ", " → ") };
};

export { clusterAfter, eventOf, faultOf, hasChanged, isOwn, isQuiet, messageLine, readRun };
