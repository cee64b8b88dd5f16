// Unpacks the data of the page. Times are nanoseconds, and -1 stands for a missing value.
//
// An item is `{ type, index }`. Its type is "step", "message", "operation" or "fault".

const byId = (id) => document.getElementById(id);
const summary = JSON.parse(byId("summary").textContent);

/** Each table has one array for each column. `loadTables` fills the tables. */
const steps = {}, messages = {}, operations = {};
let roles = [], faults = [], names = [];

async function unpack(id) {
  const letters = atob(byId(id).textContent);
  const bytes = new Uint8Array(letters.length);
  for (let i = 0; i < bytes.length; i++) bytes[i] = letters.charCodeAt(i);
  return new Response(new Blob([bytes]).stream().pipeThrough(new DecompressionStream("deflate"))).json();
}

function sumUp(differences) {
  const sums = Float64Array.from(differences);
  for (let i = 1; i < sums.length; i++) sums[i] += sums[i - 1];
  return sums;
}

async function loadTables() {
  const columns = await unpack("columns");
  ({ names, roles, faults } = columns);
  for (const period of [...roles, ...faults]) period.end ??= Infinity;
  Object.assign(steps, {
    count: columns.stepTime.length,
    time: sumUp(columns.stepTime),
    event: sumUp(columns.stepEvent),
    lane: columns.stepLane,
    kind: columns.stepKind,
    observations: columns.stepObservations,
    // For a sync, the step that wrote the record.
    write: columns.stepsSinceWrite.map((since, step) => (since < 0 ? -1 : step - since)),
    message: new Int32Array(columns.stepTime.length).fill(-1),
  });
  const sent = sumUp(columns.messageSent), release = sumUp(columns.messageRelease);
  const receiver = columns.messageSteps.map((later, i) => (later < 0 ? -1 : release[i] + later));
  receiver.forEach((step, message) => step >= 0 && (steps.message[step] = message));
  Object.assign(messages, {
    count: sent.length,
    sent,
    ended: sent.map((time, i) => (receiver[i] < 0 ? time + columns.messageUnhandledFor[i] : steps.time[receiver[i]])),
    from: columns.messageFrom,
    to: columns.messageTo,
    kind: columns.messageKind,
    loss: columns.messageLoss,
    // The step that created the message precedes its release if the message waited for a sync.
    creator: columns.messageHeldSteps.map((held, i) => (held < 0 ? -1 : release[i] - held)),
    receiver,
  });
  const start = sumUp(columns.operationStart);
  Object.assign(operations, {
    count: start.length,
    start,
    end: start.map((time, i) => (columns.operationLasts[i] < 0 ? Math.max(time, summary.end) : time + columns.operationLasts[i])),
    point: start.map((time, i) => (columns.operationPointAfter[i] < 0 ? -1 : time + columns.operationPointAfter[i])),
    lane: columns.operationLane,
    returnStep: columns.operationReturn,
    outcome: columns.operationOutcome,
    label: columns.operationLabel,
    key: columns.operationKey,
  });
}

const MAX_CACHED_BLOCKS = 24;
const textBlocks = new Map();

async function loadText({ type, index }) {
  if (type === "fault") return "";
  const id = `${type}-${Math.floor(index / summary.textsPerBlock)}`;
  const block = textBlocks.get(id) ?? unpack(id);
  // A map keeps the order of insertion, so the first block is the least recently used one.
  textBlocks.delete(id);
  textBlocks.set(id, block);
  if (textBlocks.size > MAX_CACHED_BLOCKS) textBlocks.delete(textBlocks.keys().next().value);
  return (await block)[index % summary.textsPerBlock];
}

/** Returns the first index below `count` at which `isPast` is true, or `count`. */
function bisect(count, isPast) {
  let low = 0;
  while (low < count) {
    const middle = (low + count) >>> 1;
    if (isPast(middle)) count = middle;
    else low = middle + 1;
  }
  return low;
}

const clamp = (value, min, max) => Math.max(min, Math.min(max, value));
const isSameItem = (a, b) => Boolean(a && b) && a.type === b.type && a.index === b.index;

function countItems(type) {
  return { step: steps.count, message: messages.count, operation: operations.count, fault: faults.length }[type] ?? 0;
}

function findPeriod({ type, index }) {
  if (type === "step") return [steps.time[index], steps.time[index]];
  if (type === "message") return [messages.sent[index], messages.ended[index]];
  if (type === "operation") return [operations.start[index], operations.end[index]];
  return [faults[index].start, Math.min(faults[index].end, summary.end)];
}

function findLane({ type, index }) {
  return type === "fault" ? -1 : { step: steps.lane, message: messages.to, operation: operations.lane }[type][index];
}

const MAX_CAUSES = 8;

/** Returns the messages that led to an item, latest first, and then the step that began the chain. */
function listCauses({ type, index }) {
  let step = { step: index, message: messages.creator[index], operation: operations.returnStep[index], fault: -1 }[type];
  const causes = [];
  while (step >= 0 && causes.length < MAX_CAUSES) {
    const message = steps.message[step];
    if (message >= 0) causes.push({ type: "message", index: message });
    else if (steps.write[step] < 0 && !(type === "step" && step === index)) causes.push({ type: "step", index: step });
    step = message >= 0 ? messages.creator[message] : steps.write[step];
  }
  return causes;
}

/** `resolution` is the smallest difference that the text must show. */
function formatTime(time, resolution = 1000) {
  if (summary.countsEvents) return `event ${Math.round(time)}`;
  const decimals = clamp(9 - Math.floor(Math.log10(resolution)), 0, 9);
  // The explanation also rounds down, so both show the same time for an event.
  const unit = 10 ** (9 - decimals);
  const rounded = Math.floor(Math.round(time) / unit) * unit;
  return `${(rounded / 1e9).toFixed(decimals).replace(/\.0*$|(\.\d*?)0+$/, "$1")}s`;
}

function formatDuration(duration) {
  if (summary.countsEvents) return Math.round(duration) === 1 ? "1 event" : `${Math.round(duration)} events`;
  const [size, unit] = [[1e9, "s"], [1e6, "ms"], [1e3, "µs"]].find(([size]) => duration >= size) ?? [1, "ns"];
  return `${Number((duration / size).toPrecision(3))}${unit}`;
}

function describeOperation(index) {
  const key = operations.key[index];
  return names[operations.label[index]] + (key < 0 ? "" : ` on key ${names[key]}`);
}

const MAX_DESCRIBED_OBSERVATIONS = 12;

/** Returns a heading, lines of plain text, and lines with texts of the protocol. */
async function describeItem(item) {
  const { type, index } = item, text = await loadText(item), lanes = summary.laneLabels;
  const [start, end] = findPeriod(item);
  const period = `from ${formatTime(start)} to ${formatTime(end)} (${formatDuration(end - start)})`;
  if (type === "fault") return { heading: faults[index].text, facts: [start < end ? period : `at ${formatTime(start)}`], texts: [] };
  if (type === "operation") {
    const point = operations.point[index] < 0 ? [] : [`takes effect at ${formatTime(operations.point[index])} in one legal order`];
    const heading = `${lanes[operations.lane[index]]}: ${describeOperation(index)}`;
    return { heading, facts: [`${names[operations.outcome[index]]}, ${period}`, text, ...point], texts: [] };
  }
  if (type === "message") {
    const heading = `${lanes[messages.from[index]]} → ${lanes[messages.to[index]]}: ${names[messages.kind[index]]}`;
    let fact = period;
    const why = names[messages.loss[index]];
    if (why && messages.creator[index] < 0) fact = `sent before the timeline begins, and lost at ${formatTime(end)} (${why})`;
    else if (why && start === end) fact = `lost at ${formatTime(end)} (${why})`;
    else if (why) fact = `sent at ${formatTime(start)} and lost at ${formatTime(end)} (${why})`;
    else if (messages.receiver[index] < 0) fact = `sent at ${formatTime(start)}, and not handled before the end`;
    else if (messages.creator[index] < 0) fact = `sent before the timeline begins, and handled at ${formatTime(end)}`;
    return { heading, facts: [fact], texts: [text] };
  }
  const [own, ...observed] = text.split("\n"), message = steps.message[index];
  const what = message < 0 ? `${names[steps.kind[index]]} ${own}` : `received ${names[messages.kind[message]]} from ${lanes[messages.from[message]]}`;
  const facts = [`at ${formatTime(start)}, event ${steps.event[index]}`];
  if (observed.length > MAX_DESCRIBED_OBSERVATIONS) facts.push(`the last ${MAX_DESCRIBED_OBSERVATIONS} of ${observed.length} observations:`);
  return { heading: `${lanes[steps.lane[index]]}: ${what}`, facts, texts: observed.slice(-MAX_DESCRIBED_OBSERVATIONS) };
}
