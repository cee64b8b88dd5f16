// Shows the state of a node before and after one of its steps.
//
// The block of a node lists the `parts` of its state as `[section, name]`. Its columns `step`, `part` and `value` list the
// changes in the order of the steps. The value null removes a part.

const MAX_CACHED_NODES = 4;
const MAX_CHANGED_ROWS = 12;
const MAX_UNCHANGED_ROWS = { state: 24, promises: 4, keys: 8, log: 3, disk: 3 };
const stateBlocks = new Map();

function loadChanges(lane) {
  if (!stateBlocks.has(lane)) stateBlocks.set(lane, unpack(`state-${lane}`));
  const block = stateBlocks.get(lane);
  if (stateBlocks.size > MAX_CACHED_NODES) stateBlocks.delete(stateBlocks.keys().next().value);
  return block;
}

/** Returns the step in which a node handled the item. For a response or a lost message, it is the step of the sender. */
function findStepAtNode({ type, index }) {
  const isAtNode = (step) => step >= 0 && steps.lane[step] < summary.nodes;
  const candidates = { step: [index], message: [messages.receiver[index], messages.creator[index]] }[type] ?? [];
  return candidates.find(isAtNode) ?? -1;
}

/** Returns a row `{ section, name, before, after }` for each part that exists before or after the step. */
async function listStateRows(step) {
  const changes = await loadChanges(steps.lane[step]);
  const before = new Array(changes.parts.length).fill(null);
  let next = 0;
  for (; changes.step[next] < step; next++) before[changes.part[next]] = changes.value[next];
  const after = [...before];
  for (; changes.step[next] === step; next++) after[changes.part[next]] = changes.value[next];
  const rows = changes.parts.map(([section, name], part) => ({ section, name, before: before[part], after: after[part] }));
  return rows.filter((row) => row.before !== null || row.after !== null);
}

const isChanged = (row) => row.before !== row.after;

/** Keeps the first changed rows and the last other rows of a section. A button shows all rows. */
function createStateSection(section, rows, showsAll = false) {
  const unchanged = rows.filter((row) => !isChanged(row)).slice(-MAX_UNCHANGED_ROWS[section]);
  const shown = new Set(showsAll ? rows : [...rows.filter(isChanged).slice(0, MAX_CHANGED_ROWS), ...unchanged]);
  const body = createElement("tbody");
  for (const row of rows.filter((row) => shown.has(row))) {
    const values = isChanged(row) ? [row.before, row.after] : [row.before];
    const cells = values.map((value) => createElement("td", { colSpan: 3 - values.length }, value ?? "–"));
    body.append(createElement("tr", { className: isChanged(row) ? "changed" : "" }, createElement("th", {}, row.name), ...cells));
  }
  if (shown.size < rows.length) {
    const button = createElement("button", {}, `${section}: show ${rows.length - shown.size} more`);
    button.onclick = () => body.replaceWith(createStateSection(section, rows, true));
    body.prepend(createElement("tr", { className: "omitted" }, createElement("td", { colSpan: 3 }, button)));
  }
  return body;
}

async function describeState(item) {
  const step = findStepAtNode(item);
  const rows = step < 0 ? [] : await listStateRows(step);
  if (!rows.length) return [];
  const titles = ["", "before", "after"].map((title) => createElement("th", {}, title));
  // The panel is small, so the sections with changes come first.
  const sections = [...new Set([...rows.filter(isChanged), ...rows].map((row) => row.section))];
  const bodies = sections.map((section) => createStateSection(section, rows.filter((row) => row.section === section)));
  const table = createElement("table", { className: "state" }, createElement("thead", {}, createElement("tr", {}, ...titles)), ...bodies);
  const notes = [];
  if (names[steps.kind[step]] === "crash") notes.push("This is the state at the crash. The next start shows what has survived.");
  if (summary.start > 0) notes.push("Entries and records from before the timeline begins are missing.");
  const heading = createElement("h2", {}, `State of ${summary.laneLabels[steps.lane[step]]}`);
  return [heading, table, ...notes.map((text) => createSentence({ text }))];
}
