/* The cluster at one moment: one row for each actor, with its log as boxes under common index numbers.

   The trace page and the explorer draw their actors with this component. It needs cluster.css.

       html`<${Cluster} heading="after step 5" actors=${actors} />`

   actors         a list with one object for each row:
     name           "s1"
     fields         {role: "leader", term: "2", voted_for: "s1", ...}: texts, as the system describes its state
     condition      "up", "down" or "paused"; "up" if it is missing
     changed        the names of the fields that differ from the moment before; none if it is missing
     log            {entries: [{term: 2, text: "no-op"}], commit: 1, snapshot_index: 0, snapshot_term: 0}
                    An actor without a log shows all its fields instead.
     previousLog    the log of the moment before. Entries that are new, committed or removed since are marked.
   heading        the text above the names
   facts          the names of the fields that stand below the name of an actor with a log
   longest        the last index of the longest log of the whole run, so that the columns stay where they are
   aside          a function of an actor that returns what stands at the end of its row, such as buttons
   asideHeading   the text above it
   asideBelow     true if there is no room for it beside the logs: then it stands below the row */

import { html, useLayoutEffect, useRef, useState } from "./preact.js";

const SHOWN_ENTRIES = 12;
const BOX_WIDTH = 46; // pixels, where the whole log can be scrolled
const FACTS = ["term", "voted_for", "commit"];
const NO_APPLICATION = [undefined, "-", "()"]; // values of the field `app` that a card leaves out
const LABELS = { voted_for: "vote" };
const KNOWN_ROLES = ["follower", "candidate", "leader", "down"];
const LONG_VALUE = 22; // characters; a longer value takes a line of its own
const MOST_COLUMNS = 6; // of fields in a table

/** Return the names that are not empty or false, as the attribute `class` takes them. */
const classNames = (...names) => names.filter(Boolean).join(" ");

/** Return the class that colours *role*. Roles that are not those of Raft get one of four other colours. */
function roleClass(role, condition = "up") {
  if (condition === "down") return "role-down";
  if (!role) return "role-none";
  if (KNOWN_ROLES.includes(role)) return `role-${role}`;
  let sum = 0;
  for (const char of role) sum = (sum * 31 + char.codePointAt(0)) % 4;
  return `role-other${sum}`;
}

const lastIndex = (log) => log.snapshot_index + log.entries.length;
const entryAt = (log, index) => log.entries[index - log.snapshot_index - 1];
const isSame = (one, other) => one.term === other.term && one.text === other.text;

/** Return the first index at which two logs have different entries, or 0. */
function firstDifference(logs) {
  const last = Math.max(0, ...logs.map(lastIndex));
  for (let index = 1; index <= last; index++) {
    const entries = logs.map((log) => entryAt(log, index)).filter(Boolean);
    if (entries.some((entry) => !isSame(entry, entries[0]))) return index;
  }
  return 0;
}

/** Return the columns: the last entries, and the first index at which two logs differ. Gaps stand for the others. */
function chooseColumns(logs, longest) {
  const last = Math.max(1, Math.min(longest, SHOWN_ENTRIES), ...logs.map(lastIndex));
  const start = Math.max(1, last - SHOWN_ENTRIES + 1);
  const columns = [];
  const add = (index) => {
    const before = columns.length ? columns[columns.length - 1].index : 0;
    if (index > before + 1) columns.push({ index: index - 1, gap: true });
    columns.push({ index, gap: false });
  };
  const different = start > 1 ? firstDifference(logs) : 0;
  if (different && different < start) add(different);
  for (let index = start; index <= last; index++) add(index);
  return columns;
}

/** Return a command without the client that sent it, which the title of its box names. */
const shortCommand = (text) => text.replace(/ by \S+$/, "");

/** One entry of a log. The edge says whether it is committed, and a mark what happened to it in this step. */
function Box({ log, previous, index }) {
  const entry = entryAt(log, index);
  const old = previous && entryAt(previous, index);
  if (!entry) {
    if (!old || index <= log.snapshot_index) return html`<td class="box"><div class="slot"></div></td>`;
    const words = `index ${index}: ${old.text} of term ${old.term} was removed`;
    return html`<td class="box" title=${words} aria-label=${words}>
      <div class="slot removed"><s>${old.term}</s></div></td>`;
  }
  const committed = index <= log.commit;
  const isNew = previous && index > previous.snapshot_index && !(old && isSame(old, entry));
  const changed = isNew || (previous && committed && index > previous.commit);
  const state = `${committed ? "committed" : "not committed"}${changed ? ", changed" : ""}`;
  const words = `index ${index}: ${entry.text}, term ${entry.term}, ${state}`;
  const look = classNames("slot", "entry", `term-${entry.term % 8}`, committed && "committed", changed && "changed");
  return html`<td class="box" title=${words} aria-label=${words}>
    <div class=${look}><b>${entry.term}</b><span class="command">${shortCommand(entry.text)}</span></div>
  </td>`;
}

/** The boxes of one log. A snapshot is one box over the columns that it covers. */
function logCells({ log, previousLog }, columns) {
  const covered = columns.filter((column) => column.index <= log.snapshot_index).length;
  const words = `a snapshot has the entries up to index ${log.snapshot_index}, term ${log.snapshot_term}`;
  const snapshot = covered > 0 && html`<td class="box" colspan=${covered} title=${words} aria-label=${words}>
    <div class="slot snapshot"><b>${log.snapshot_term}</b><span class="command">snapshot</span></div>
  </td>`;
  const rest = columns.slice(covered).map((column) => column.gap
    ? html`<td class="gap">${column.index <= lastIndex(log) ? "…" : ""}</td>`
    : html`<${Box} log=${log} previous=${previousLog} index=${column.index} />`);
  return [snapshot, ...rest];
}

/** All fields of an actor. *long* has the names of fields that need a whole line in any row, so that rows align. */
function Fields({ actor, long }) {
  const changed = actor.changed || [];
  return html`<dl class="fields">${Object.entries(actor.fields).map(([name, value]) => html`
    <div class=${classNames(long.has(name) && "long", changed.includes(name) && "changed")}>
      <dt>${name}</dt><dd>${value}</dd></div>`)}
  </dl>`;
}

/** Return the names of the fields if they can be the columns of a table: few, short, and the same for each actor. */
function fieldColumns(actors, long) {
  const names = actors.length > 0 ? Object.keys(actors[0].fields) : [];
  const areSame = actors.every(({ fields }) => Object.keys(fields).join("\n") === names.join("\n"));
  return areSame && long.size === 0 && names.length <= MOST_COLUMNS ? names : [];
}

/** A text that is marked if the field *name* changed. */
const Marked = ({ changed, name, children }) => html`
  <span class=${changed.includes(name) && "changed"}>${children}</span>`;

const fieldCells = ({ fields, changed = [] }, names) => names.map((name) => html`
  <td class="value"><${Marked} changed=${changed} name=${name}>${fields[name]}<//></td>`);

function Card({ actor, facts }) {
  const { name, fields, condition = "up", changed = [] } = actor;
  const state = condition === "up" ? fields.role : condition;
  const shown = actor.log ? facts.filter((fact) => fact in fields) : [];
  const look = classNames("card", roleClass(fields.role, condition), changed.length > 0 && "touched");
  return html`<th scope="row" class=${look}>
    <b class="name">${name}</b>${state && html` <${Marked} changed=${changed} name="role">${state}<//>`}
    ${shown.length > 0 && html`<div class="facts">${shown.map((fact) => html`
      <${Marked} changed=${changed} name=${fact}>${LABELS[fact] || fact} <b>${fields[fact]}</b><//>`)}</div>`}
    ${actor.log && !NO_APPLICATION.includes(fields.app) && html`<div class="facts application" title=${fields.app}>
      <${Marked} changed=${changed} name="app">app <b>${fields.app}</b><//></div>`}
  </th>`;
}

/** Return the columns that can be seen in a table that is scrolled, with the widths of what is left out. */
function visibleColumns(columns, { left, width }) {
  const first = Math.max(0, Math.floor(left / BOX_WIDTH) - 2);
  const end = Math.min(columns.length, first + Math.ceil(width / BOX_WIDTH) + 4);
  return { columns: columns.slice(first, end), before: first * BOX_WIDTH, after: (columns.length - end) * BOX_WIDTH };
}

function Cluster({ actors, heading = "", facts = FACTS, longest = 0, ...asides }) {
  const { aside = null, asideHeading = "", asideBelow = false } = asides;
  const [isWhole, setWhole] = useState(false);
  const [view, setView] = useState({ left: 0, width: 1000 });
  const scroller = useRef(null);
  const logs = actors.map((actor) => actor.log).filter(Boolean);
  const last = Math.max(0, ...logs.map(lastIndex));
  const isLong = last > SHOWN_ENTRIES;
  const showsAll = isWhole && isLong;
  const look = () => setView({ left: scroller.current.scrollLeft, width: scroller.current.clientWidth });
  useLayoutEffect(() => {
    if (!showsAll) return;
    scroller.current.scrollLeft = scroller.current.scrollWidth; // the last entries are those that were seen before
    look();
  }, [showsAll]);

  const all = () => Array.from({ length: last }, (_, index) => ({ index: index + 1, gap: false }));
  const chosen = logs.length === 0 ? [] : showsAll ? all() : chooseColumns(logs, longest);
  const { columns, before, after } = showsAll ? visibleColumns(chosen, view) : { columns: chosen, before: 0, after: 0 };
  const space = (width) => width > 0 && html`<td><div style=${{ width: `${width}px` }}></div></td>`;
  const width = columns.length + (before > 0) + (after > 0);
  const longFields = ({ fields }) => Object.keys(fields).filter((name) => fields[name].length > LONG_VALUE);
  const long = new Set(actors.flatMap(longFields));
  const names = logs.length === 0 ? fieldColumns(actors, long) : [];
  const row = (actor) => html`<tr key=${actor.name}>
    <${Card} actor=${actor} facts=${facts} />
    ${actor.log ? [space(before), logCells(actor, columns), space(after)]
      : names.length > 0 ? fieldCells(actor, names)
      : html`<td class="all-fields" colspan=${width || 1}><${Fields} actor=${actor} long=${long} /></td>`}
    ${aside && !asideBelow && html`<td class="aside">${aside(actor)}</td>`}
  </tr>
  ${aside && asideBelow && html`<tr key=${`below ${actor.name}`}>
    <td class="aside below" colspan=${width + names.length + 2}>${aside(actor)}</td>
  </tr>`}`;
  return html`<div class=${classNames("cluster", showsAll && "whole", columns.length > 6 && "many")}>
    <div class="cluster-rows" ref=${scroller} onScroll=${showsAll ? look : null} tabindex=${showsAll ? 0 : null}
        role=${showsAll ? "region" : null} aria-label=${showsAll ? "all entries" : null}>
      <table>
        <thead><tr>
          <th scope="col" class="heading">${heading}</th>
          ${space(before)}
          ${columns.map(({ index, gap }) => gap ? html`<td class="gap"></td>`
            : html`<th scope="col" class="index">${index}</th>`)}
          ${space(after)}
          ${names.map((name) => html`<th scope="col" class="value">${name}</th>`)}
          ${logs.length + names.length === 0 && html`<td></td>`}
          ${aside && (asideBelow ? html`<td class="rest"></td>` : html`<th scope="col" class="aside">${asideHeading}</th>`)}
        </tr></thead>
        <tbody>${actors.map(row)}</tbody>
      </table>
    </div>
    ${isLong && html`<button type="button" class="whole-logs" onClick=${() => setWhole(!isWhole)}>
      ${showsAll ? `show the last ${SHOWN_ENTRIES} entries` : `show all ${last} entries`}</button>`}
  </div>`;
}

const SHORT = 24; // characters of a value that is shown beside the one that replaced it

function ActorName({ actor: { name, fields, condition } }) {
  return html`<th scope="col"><span class=${`name ${roleClass(fields.role, condition)}`}>${name}</span>
    ${condition !== "up" && ` ${condition}`}</th>`;
}

const LINE = 40; // characters of a collection that stays in one line
const LONG = 200; // characters of a value that is not folded

/** Return the items of a text such as `{a: [1, 2], b: 3}` with its two ends, or null if it is no whole collection. */
function splitItems(text) {
  const cuts = [];
  let depth = 0;
  for (const { 0: token, index } of text.matchAll(/'(?:\\.|[^'\\])*'|"(?:\\.|[^"\\])*"|[[\]{}(),]/g)) {
    if ("[{(".includes(token) && depth++ === 0) cuts.splice(0, cuts.length, index);
    else if (token === "," && depth === 1) cuts.push(index);
    else if ("]})".includes(token) && --depth === 0 && index === text.length - 1) {
      const items = cuts.map((cut, place) => text.slice(cut + 1, cuts[place + 1] ?? index).trim());
      return { start: text.slice(0, cuts[0] + 1), items, end: token };
    }
  }
  return null;
}

/** A value. A long collection has a line for each item, unless its items are plain words. */
function Tree({ text }) {
  const split = text.length > LINE && splitItems(text);
  if (!split || !split.items.some((item) => /[:=[{(]/.test(item))) return text;
  return html`${split.start}<ul>${split.items.map((item) => html`<li><${Tree} text=${item} /></li>`)}</ul>${split.end}`;
}

/** Return the rows for names such as `self.log.size`: each attribute stands below its object, which has no `name`. */
function treeRows(names) {
  const root = { children: new Map() };
  for (const name of names) {
    let node = root;
    for (const label of /^self(\.\w+)+$/.test(name) ? name.match(/^self\.\w+|\.\w+/g) : [name]) {
      if (!node.children.has(label)) node.children.set(label, { children: new Map() });
      node = node.children.get(label);
    }
    node.name = name;
  }
  const below = ({ children }, depth) => [...children].flatMap(([label, node]) => [
    { label, depth, name: node.name }, ...below(node, depth + 1)]);
  return below(root, 0);
}

/** One field of one actor. A changed value is marked, and a short one says what it was. Others link to their step. */
function Value({ actor: { fields, before, changed, changedAt }, name }) {
  const step = changedAt?.get(name), text = fields[name] ?? "", tree = html`<${Tree} text=${text} />`;
  const isChanged = changed.includes(name);
  const saysOld = isChanged && before[name]?.length <= SHORT;
  return html`<td class=${classNames(isChanged && "changed", text.length > SHORT && "long")}>
    ${saysOld && html`<del>${before[name]}</del> `}${text.length <= LONG ? tree : html`<details>
      <summary>${text.slice(0, LINE)}… <small>${text.length.toLocaleString("en")} characters</small></summary>${tree}</details>`}
    ${step && !isChanged && html`<a href=${`#step=${step}`} title="the last change">step ${step}</a>`}</td>`;
}

/** Fields in rows, actors in columns. */
function FieldTable({ actors, names }) {
  return html`<table class="field-table">
    <thead><tr><td></td>${actors.map((actor) => html`<${ActorName} actor=${actor} />`)}</tr></thead>
    <tbody>${treeRows(names).map(({ label, depth, name }) => html`<tr>
      <th scope="row" style=${{ paddingLeft: `${depth}em` }}>${label}</th>
      ${actors.map((actor) => name === undefined ? html`<td></td>` : html`<${Value} actor=${actor} name=${name} />`)}</tr>`)}</tbody>
  </table>`;
}

export { Cluster, FieldTable, classNames, roleClass };
