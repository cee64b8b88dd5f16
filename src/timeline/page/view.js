// The visible part of the timeline: its time axis, its lanes and its filters.

/** A label with a role, such as `n6 (dbserver 1)`, needs about 8 pixels a character. */
const LABEL_WIDTH = summary.laneLabels.reduce((width, label, lane) => (label === summary.lanes[lane] ? width : clamp(8 * label.length + 16, width, 240)), 64);
const AXIS_HEIGHT = 24, FAULT_ROW_HEIGHT = 17;
const MAX_FAULT_ROWS = 3, MAX_OPERATION_ROWS = 4;

/** Maps times to positions. The map is linear between the knots `times[i]`, and beyond the outer knots. */
class Axis {
  constructor(times, positions) {
    Object.assign(this, { times, positions });
  }

  static interpolate(value, from, to) {
    const i = clamp(bisect(from.length, (i) => from[i] > value), 1, from.length - 1);
    return to[i - 1] + ((value - from[i - 1]) * (to[i] - to[i - 1])) / (from[i] - from[i - 1]);
  }

  toPosition(time) {
    return Axis.interpolate(time, this.times, this.positions);
  }

  toTime(position) {
    return Axis.interpolate(position, this.positions, this.times);
  }
}

const firstTime = summary.start, lastTime = Math.max(summary.end, summary.start + 1);
const keyTimes = [...new Set(summary.keyTimes.map((time) => clamp(time, firstTime, lastTime)))];
const linearAxis = new Axis([firstTime, lastTime], [0, 1]);

/** A gap between the events of the explanation is idle if it is this many times as long as a short one. */
const IDLE_RATIO = 40, FOLD_WIDTH = 0.5;

/** The periods `[start, end]` that the stretched axis folds away. */
const folds = [];

/** A message takes a millisecond and a fault lasts for seconds. Logarithmic gaps and folds make both visible at once. */
function createStretchedAxis() {
  const gaps = keyTimes.slice(1).map((time, i) => time - keyTimes[i]).sort((a, b) => a - b);
  const median = gaps[(gaps.length - 1) >> 1], short = Math.max(gaps[gaps.length >> 2], 250_000);
  const measure = (gap) => 0.35 + Math.log10(1 + (3 * gap) / median);
  const times = [keyTimes[0] - median], positions = [0];
  const addKnot = (time, width) => (times.push(time), positions.push(positions.at(-1) + width));
  keyTimes.forEach((time, i) => {
    const last = times.at(-1);
    // A history has no steps, and its operations need their width.
    if (i === 0 || summary.nodes === 0 || time - last < IDLE_RATIO * short) return addKnot(time, measure(time - last));
    // The margins show the messages of the two events.
    folds.push([last + 2 * short, time - 2 * short]);
    for (const knot of [...folds.at(-1), time]) addKnot(knot, FOLD_WIDTH);
  });
  addKnot(keyTimes.at(-1) + median, measure(median));
  const width = positions.at(-1), slope = width / Math.max(times.at(-1) - times[0], (lastTime - firstTime) / 8);
  const [before, after] = [times[0] - firstTime, lastTime - times.at(-1)].map((gap) => Math.max(gap, median));
  const outer = [-Math.max(1, before * slope), width + Math.max(1, after * slope)];
  return new Axis([times[0] - before, ...times, times.at(-1) + after], [outer[0], ...positions, outer[1]]);
}

const stretchedAxis = keyTimes.length > 1 ? createStretchedAxis() : null;

const view = {
  axis: linearAxis,
  // The positions on `axis` at the left and right edges.
  left: 0,
  right: 1,
  width: 0,
  height: 0,
  scroll: 0,
  hiddenLanes: new Set(),
  hiddenKinds: new Set(),
  selected: null,
  // The sorted indices of the messages that pass the filters, and of the slow ones among them.
  messages: [],
  slowMessages: [],
  // For each lane, `{ top, height, middle }` or null if it is hidden.
  lanes: [],
  lanesTop: 0,
  lanesHeight: 0,
};

const countPixelsPerPosition = () => (view.width - LABEL_WIDTH) / (view.right - view.left);
const toX = (time) => LABEL_WIDTH + (view.axis.toPosition(time) - view.left) * countPixelsPerPosition();
const toTime = (x) => view.axis.toTime(view.left + (x - LABEL_WIDTH) / countPixelsPerPosition());
const findVisiblePeriod = () => [view.left, view.right].map((position) => view.axis.toTime(position));

function showPositions(left, right) {
  const [first, last] = [firstTime, lastTime].map((time) => view.axis.toPosition(time));
  const width = Math.min(right - left, 1.3 * (last - first)), margin = 0.3 * width;
  const minDuration = summary.countsEvents ? 2 : 20;
  if (!(view.axis.toTime(right) - view.axis.toTime(left) >= Math.min(minDuration, lastTime - firstTime))) return;
  view.left = clamp((left + right - width) / 2, first - margin, last + margin - width);
  view.right = view.left + width;
}

function showPeriod(start, end, margin = 0) {
  const [left, right] = [start, end].map((time) => view.axis.toPosition(time));
  showPositions(left - margin * (right - left), right + margin * (right - left));
}

function zoomAt(x, factor) {
  const fixed = view.left + (x - LABEL_WIDTH) / countPixelsPerPosition();
  showPositions(fixed - (fixed - view.left) / factor, fixed + (view.right - fixed) / factor);
}

function panBy(right, down) {
  const shift = right / countPixelsPerPosition();
  showPositions(view.left + shift, view.right + shift);
  view.scroll = clamp(view.scroll + down, 0, Math.max(0, view.lanesHeight - (view.height - view.lanesTop)));
}

function changeAxis(axis) {
  const period = findVisiblePeriod();
  view.axis = axis;
  showPeriod(...period);
}

const READABLE_MESSAGES = 150, READABLE_OPERATIONS = 40;

/** Returns a period around `time` in which single messages and operations are readable. */
function findReadablePeriod(time) {
  const [times, count] = messages.count ? [messages.sent, READABLE_MESSAGES] : [operations.start, READABLE_OPERATIONS];
  const first = clamp(bisect(times.length, (i) => times[i] >= time) - count / 2, 0, Math.max(0, times.length - count));
  const [start, end] = [first > 0 ? times[first] : firstTime, times[first + count] ?? lastTime];
  // On the side with more events, the period would otherwise be crowded.
  const distances = [first > 0 ? time - start : 0, end < lastTime ? end - time : 0].filter((distance) => distance > 0);
  const half = Math.max(Math.min(...distances, end - start), summary.countsEvents ? 1 : 1000);
  return [time - half, time + half];
}

/** The number of events of the explanation that the first view has room for. */
const READABLE_KEY_TIMES = 48;

function showFailure() {
  if (stretchedAxis) {
    view.axis = stretchedAxis;
    const focus = keyTimes.indexOf(steps.time[summary.focus]), count = focus < 0 ? keyTimes.length : Math.min(keyTimes.length, READABLE_KEY_TIMES);
    const first = clamp(focus - (count >> 1), 0, keyTimes.length - count);
    showPeriod(keyTimes[first], keyTimes[first + count - 1], 0.07);
  } else if (summary.failedAt !== null) {
    showPeriod(...findReadablePeriod(summary.failedAt));
  }
}

/** Moves the view only if the item is outside it or too small to see. */
function reveal(item) {
  const [start, end] = findPeriod(item), [from, to] = findVisiblePeriod(), readable = findReadablePeriod(start);
  const isCrowded = to - from > 8 * (readable[1] - readable[0]) && toX(end) - toX(start) < 20;
  // The stretched axis has room only for the events of the explanation.
  const isStretched = view.axis === stretchedAxis;
  if (isStretched ? !keyTimes.includes(start) && (isCrowded || start < from || start > to) : isCrowded) {
    view.axis = linearAxis;
    showPeriod(readable[0], Math.max(readable[1], end));
  } else if (start < from || start > to) {
    panBy(toX(start) - (LABEL_WIDTH + view.width) / 2, 0);
  }
  const lane = view.lanes[findLane(item)];
  if (lane) panBy(0, clamp(view.scroll, lane.top + lane.height - (view.height - view.lanesTop), lane.top) - view.scroll);
}

/** For each lane, the rows of its operations. Operations of one row overlap only in the last row. */
let operationRows = [];
const rowOfOperation = [];

function assignOperationRows() {
  operationRows = summary.lanes.map(() => []);
  for (let i = 0; i < operations.count; i++) {
    const rows = operationRows[operations.lane[i]];
    let row = rows.findIndex((row) => row.maxEnd.at(-1) <= operations.start[i]);
    if (row < 0) row = Math.min(rows.length, MAX_OPERATION_ROWS - 1);
    const { indices, maxEnd } = (rows[row] ??= { indices: [], maxEnd: [] });
    indices.push(i);
    maxEnd.push(Math.max(maxEnd.at(-1) ?? 0, operations.end[i]));
    rowOfOperation[i] = row;
  }
}

function layOutLanes() {
  view.lanesTop = AXIS_HEIGHT + Math.min(faults.length, MAX_FAULT_ROWS) * FAULT_ROW_HEIGHT + 4;
  const weigh = (lane) => (view.hiddenLanes.has(lane) ? 0 : lane < summary.nodes ? 2 : Math.max(1, 0.7 * operationRows[lane].length));
  const total = summary.lanes.reduce((sum, _, lane) => sum + weigh(lane), 0);
  const unit = clamp((view.height - view.lanesTop - 6) / total, 22, 64);
  view.lanesHeight = 0;
  view.lanes = summary.lanes.map((_, lane) => {
    const top = view.lanesHeight, height = Math.floor(unit * weigh(lane));
    view.lanesHeight += height;
    return height ? { top, height, middle: top + Math.floor(height / 2) + 0.5 } : null;
  });
  panBy(0, 0);
}

/** The drawing looks back over this number of messages for arrows that began left of the view. */
const LOOK_BACK = 200;

function applyFilters() {
  const { hiddenLanes, hiddenKinds } = view, shown = [];
  for (let i = 0; i < messages.count; i++) {
    if (!hiddenKinds.has(messages.kind[i]) && !hiddenLanes.has(messages.from[i]) && !hiddenLanes.has(messages.to[i])) shown.push(i);
  }
  view.messages = shown;
  view.slowMessages = shown.filter((message, i) => messages.ended[message] > messages.sent[shown[i + LOOK_BACK]]);
  layOutLanes();
}
