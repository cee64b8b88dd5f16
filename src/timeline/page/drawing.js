// Draws the lanes and the overview. The work for a frame depends on the size of the canvas, not of the run.

/** If the view has more arrows than `MAX_ARROWS`, crowded columns show a histogram instead. */
const MAX_ARROWS = 600, COLUMN_WIDTH = 6, MAX_ARROWS_PER_COLUMN = 4, SAMPLES_PER_COLUMN = 48;
const MAX_LABELLED_ARROWS = 60, MAX_DOTS = 900, TICK_GAP = 104;

const colors = {};
let fontFamily = "";
let pen = null;
/** The shapes of the last frame, each `{ item, x1, y1, x2, y2, reach }`. Later shapes lie on top. */
let shapes = [];
/** The boxes of the labels of the last frame. */
let labels = [];

function readStyles() {
  const style = getComputedStyle(document.body);
  const colorNames = "ink faint line card paper message cause selected violation leader candidate follower crash fault ok fail info";
  for (const name of colorNames.split(" ")) colors[name] = style.getPropertyValue(`--${name}`);
  fontFamily = style.fontFamily;
  overviewImage = null;
}

/** Clears the canvas, and makes it the target of `pen`. */
function beginDrawing(canvas, width = canvas.clientWidth, height = canvas.clientHeight) {
  const [columns, rows] = [width, height].map((size) => Math.round(size * devicePixelRatio));
  if (canvas.width !== columns || canvas.height !== rows) Object.assign(canvas, { width: columns, height: rows });
  pen = canvas.getContext("2d", { alpha: false });
  pen.setTransform(devicePixelRatio, 0, 0, devicePixelRatio, 0, 0);
  Object.assign(pen, { font: `11px ${fontFamily}`, textBaseline: "middle", lineWidth: 1 });
  fillBox(colors.card, 0, 0, width, height);
}

function fillBox(color, x, y, width, height, alpha = 1) {
  pen.fillStyle = color;
  pen.globalAlpha = alpha;
  pen.fillRect(x, y, width, height);
  pen.globalAlpha = 1;
}

/** Shortens the text to `room` pixels, or omits it. Returns its width. */
function fillText(color, text, x, y, room = Infinity) {
  if (room < 24) return 0;
  const width = pen.measureText(text).width;
  pen.fillStyle = color;
  pen.fillText(width <= room ? text : `${text.slice(0, Math.floor((text.length * room) / width) - 2)}…`, x, y);
  return Math.min(width, room);
}

/** Draws the label at the first of `places` that no other label covers. */
function placeLabel(color, text, places) {
  const width = pen.measureText(text).width + 6;
  for (const [center, y] of places) {
    const x = clamp(center - width / 2, LABEL_WIDTH, view.width - width);
    if (labels.some((other) => Math.abs(other.y - y) < 14 && x < other.x + other.width && other.x < x + width)) continue;
    labels.push({ x, y, width });
    fillBox(colors.card, x, y - 7, width, 14, 0.88);
    return fillText(color, text, x + 3, y);
  }
}

/** Returns the left edge and the width of the visible part of a period, or null. */
function findSpan(start, end, [from, to]) {
  if (end < from || start > to) return null;
  const x = toX(Math.max(start, from));
  return [x, Math.max(1, toX(Math.min(end, to, lastTime)) - x)];
}

function drawFrame() {
  beginDrawing(byId("lanes"));
  [shapes, labels] = [[], []];
  const period = findVisiblePeriod(), ticks = (view.axis === linearAxis ? chooseEvenTicks : chooseStretchedTicks)(TICK_GAP);
  pen.save();
  pen.beginPath();
  pen.rect(0, view.lanesTop, view.width, view.height);
  pen.clip();
  pen.translate(0, view.lanesTop - view.scroll);
  drawBands(period);
  for (const { x } of ticks) fillBox(colors.line, Math.round(x), 0, 1, view.lanesHeight, 0.55);
  drawMessages(period);
  drawOperations(period);
  drawSteps();
  if (view.axis === stretchedAxis) drawFolds(period);
  drawHighlights(period);
  drawLaneNames();
  pen.restore();
  for (const shape of shapes) [shape.y1, shape.y2] = [shape.y1, shape.y2].map((y) => y + view.lanesTop - view.scroll);
  drawAxis(ticks);
  drawFaults(period);
  drawOverview(period);
}

/** A fold opens when the user zooms in on it. */
const MAX_FOLD_WIDTH = 90;

function drawFolds(period) {
  for (const [start, end] of folds) {
    const span = findSpan(start, end, period);
    if (!span || toX(end) - toX(start) > MAX_FOLD_WIDTH) continue;
    const [x, width] = span;
    fillBox(colors.paper, x, 0, width, view.lanesHeight, 0.7);
    for (const edge of [x, x + width]) fillBox(colors.line, Math.round(edge), 0, 1, view.lanesHeight);
    pen.save();
    pen.translate(x + width / 2, view.scroll + 6);
    pen.rotate(Math.PI / 2);
    if (width >= 8) fillText(colors.faint, `${formatDuration(end - start)} folded`, 0, 0);
    pen.restore();
  }
}

function chooseStretchedTicks(gap) {
  const ticks = [];
  for (let x = LABEL_WIDTH; x < view.width; ) {
    // Each tick is the roundest time in a range of pixels, because the axis need not be linear.
    const [low, high] = [toTime(x), toTime(x + gap / 2)];
    let unit = 10 ** Math.ceil(Math.log10(Math.max(high - low, 1)) + 1);
    while (unit > 1 && Math.ceil(low / unit) * unit > high) unit /= 10;
    const time = Math.ceil(low / unit) * unit;
    if (time >= firstTime && time <= lastTime) ticks.push({ x: toX(time), text: formatTime(time, unit) });
    x = Math.max(x, toX(time)) + gap * 0.75;
  }
  return ticks;
}

function chooseEvenTicks(gap) {
  const [from, to] = findVisiblePeriod(), wanted = Math.max(1, toTime(gap) - toTime(0)), ticks = [];
  const unit = 10 ** Math.floor(Math.log10(wanted)), step = unit * [1, 2, 5, 10].find((factor) => factor * unit >= wanted);
  for (let time = Math.ceil(Math.max(from, firstTime) / step) * step; time <= Math.min(to, lastTime); time += step) {
    ticks.push({ x: toX(time), text: formatTime(time, unit) });
  }
  return ticks;
}

function drawAxis(ticks) {
  fillBox(colors.line, 0, AXIS_HEIGHT - 1, view.width, 1);
  for (const { x, text } of ticks) {
    fillBox(colors.faint, Math.round(x), AXIS_HEIGHT - 6, 1, 5);
    fillText(colors.faint, text, x + 3, 11);
  }
  const x = summary.failedAt === null ? -1 : toX(summary.failedAt);
  for (let y = AXIS_HEIGHT; x >= LABEL_WIDTH && y < view.height; y += 7) fillBox(colors.violation, Math.round(x), y, 1, 4, 0.7);
}

function drawFaults(period) {
  const rowEnds = new Array(Math.min(faults.length, MAX_FAULT_ROWS)).fill(0), placed = [];
  faults.forEach((fault, index) => {
    const span = findSpan(fault.start, fault.end, period);
    if (!span) return;
    const [x, width] = span, free = rowEnds.findIndex((end) => end <= x);
    const row = free < 0 ? rowEnds.indexOf(Math.min(...rowEnds)) : free;
    rowEnds[row] = x + Math.max(width, 6 * fault.text.length + 10);
    placed.push({ index, x, width, row });
  });
  const nextInRow = rowEnds.map(() => view.width);
  for (const { index, x, width, row } of placed.reverse()) {
    const y = AXIS_HEIGHT + 3 + row * FAULT_ROW_HEIGHT, item = { type: "fault", index };
    const color = isSameItem(item, view.selected) ? colors.selected : colors.fault;
    fillBox(color, x, y, width, 15, 0.18);
    fillBox(color, x, y, 2, 15);
    const textWidth = fillText(colors.ink, faults[index].text, x + 6, y + 8, nextInRow[row] - x - 8);
    shapes.push({ item, x1: x, y1: y + 8, x2: x + Math.max(width, textWidth), y2: y + 8, reach: 8 });
    nextInRow[row] = x;
  }
  if (faults.length) fillText(colors.faint, "faults", 10, AXIS_HEIGHT + 11);
}

function drawBands(period) {
  for (const { lane, start, end, role, term } of roles) {
    const box = view.lanes[lane], span = box && findSpan(start, end, period);
    if (!span) continue;
    const isLeader = role === "leader", color = isLeader ? colors.leader : role === "candidate" ? colors.candidate : colors.follower;
    fillBox(color, span[0], box.top + 2, span[1] - (span[1] > 3), box.height - 4);
    const text = span[1] > 110 || !term ? `${role}${term && ", "}${term}` : term;
    const width = fillText(isLeader ? colors.ink : colors.faint, text, span[0] + 5, box.top + 11, span[1] - 8);
    if (width) labels.push({ x: span[0], y: box.top + 11, width });
  }
  for (const { kind, lanes, start, end } of faults) {
    const span = findSpan(start, end, period);
    for (const box of span ? lanes.map((lane) => view.lanes[lane]).filter(Boolean) : []) {
      const isStopped = kind === "crash" || kind === "pause", bottom = box.top + box.height;
      if (isStopped) fillBox(colors.crash, span[0], box.top + 2, span[1], box.height - 4, kind === "crash" ? 1 : 0.6);
      else fillBox(colors.fault, span[0], bottom - 5, Math.max(span[1], 3), 3);
      const text = { crash: "crashed", pause: "paused", partition: "cut off" }[kind];
      if (text) fillText(isStopped ? colors.ink : colors.fault, text, span[0] + 5, bottom - (isStopped ? 25 : 13), span[1] - 8);
    }
  }
  const [x, width] = findSpan(firstTime, lastTime, period) ?? [0, 0];
  for (const box of view.lanes) if (box) fillBox(colors.faint, x, box.middle - 0.5, width, 1, 0.35);
}

function drawLaneNames() {
  fillBox(colors.card, 0, 0, LABEL_WIDTH, view.lanesHeight);
  view.lanes.forEach((box, lane) => {
    pen.font = `${lane < summary.nodes ? "600 13px" : "12px"} ${fontFamily}`;
    if (box) fillText(lane < summary.nodes ? colors.ink : colors.faint, summary.laneLabels[lane], 10, box.middle, LABEL_WIDTH - 12);
  });
  const room = view.height - view.lanesTop, share = room / view.lanesHeight;
  if (share < 1) fillBox(colors.faint, view.width - 5, view.scroll * (1 + share), 3, room * share, 0.6);
}

/** A lost message ends before it reaches the lane of its receiver. */
function findArrow(index) {
  const from = view.lanes[messages.from[index]], to = view.lanes[messages.to[index]];
  if (!from || !to) return null;
  const isLost = messages.loss[index] >= 0, distance = to.middle - from.middle;
  const [x1, x2] = [toX(messages.sent[index]), toX(messages.ended[index])], isDropped = isLost && x1 === x2;
  const y2 = !isLost ? to.middle : isDropped ? from.middle + Math.sign(distance) * (10 + Math.abs(distance) / 14) : to.middle - Math.sign(distance) * 9;
  return { item: { type: "message", index }, x1, y1: from.middle, x2: isDropped ? x1 + 5 : x2, y2, reach: 4, isLost };
}

function strokeArrows(arrows, color, width, alpha) {
  const head = 4 + 2 * width;
  Object.assign(pen, { lineWidth: width, globalAlpha: alpha });
  for (const { x1, y1, x2, y2, isLost } of arrows) {
    pen.strokeStyle = pen.fillStyle = isLost && width === 1 ? colors.fault : color;
    pen.beginPath();
    pen.moveTo(x1, y1);
    // A node can send a message to itself.
    if (y1 === y2) pen.quadraticCurveTo((x1 + x2) / 2, y1 - 22, x2, y2);
    else pen.lineTo(x2, y2);
    if (isLost) for (const side of [-3, 3]) pen.moveTo(x2 - 3, y2 + side), pen.lineTo(x2 + 3, y2 - side);
    pen.stroke();
    if (isLost) continue;
    const angle = y1 === y2 ? Math.atan2(22, (x2 - x1) / 2) : Math.atan2(y2 - y1, x2 - x1);
    pen.beginPath();
    pen.moveTo(x2, y2);
    for (const side of [-0.35, 0.35]) pen.lineTo(x2 - head * Math.cos(angle + side), y2 - head * Math.sin(angle + side));
    pen.fill();
  }
  Object.assign(pen, { lineWidth: 1, globalAlpha: 1 });
  shapes.push(...arrows);
}

function labelArrows(arrows, color) {
  for (const { item, x1, y1, x2, y2 } of arrows) {
    const places = [0.5, 0.3, 0.7, 0.2, 0.8].map((share) => [x1 + share * (x2 - x1), y1 + share * (y2 - y1) - (y1 === y2 ? 20 : 0)]);
    placeLabel(color, names[messages.kind[item.index]], places.filter(([x]) => x > LABEL_WIDTH && x < view.width));
  }
}

/** Calls `visit` with the range of the sorted items in each column of the view. */
function visitColumns(count, timeOf, visit) {
  const countBefore = (x) => {
    const time = toTime(x);
    return bisect(count, (i) => timeOf(i) >= time);
  };
  // The columns move with the view, so that they do not flicker during a drag.
  const offset = (view.left * countPixelsPerPosition()) % COLUMN_WIDTH;
  let x = LABEL_WIDTH - offset - COLUMN_WIDTH, first = countBefore(x);
  const total = countBefore(view.width) - first;
  for (; x < view.width; x += COLUMN_WIDTH) {
    const end = countBefore(x + COLUMN_WIDTH);
    visit({ x, first, end, total });
    first = end;
  }
}

function drawMessages([from]) {
  const shown = view.messages, chosen = [], crowded = [];
  let firstVisible = null;
  visitColumns(shown.length, (i) => messages.sent[shown[i]], (column) => {
    firstVisible ??= column.first;
    if (column.total > MAX_ARROWS && column.end - column.first > MAX_ARROWS_PER_COLUMN) crowded.push(column);
    else chosen.push(...shown.slice(column.first, column.end));
  });
  const recent = shown.slice(Math.max(0, firstVisible - LOOK_BACK), firstVisible);
  const earlier = [...view.slowMessages.filter((i) => i < recent[0] && messages.ended[i] > from).slice(-LOOK_BACK), ...recent];
  const arrows = [...earlier.filter((i) => messages.ended[i] > from), ...chosen].map(findArrow).filter(Boolean);
  const isBackground = view.axis === stretchedAxis && summary.causes.length > 0;
  drawHistograms(crowded, isBackground ? 0.3 : 0.5);
  strokeArrows(arrows, colors.message, 1, clamp((isBackground ? 40 : 150) / arrows.length, 0.22, isBackground ? 0.5 : 0.9));
  if (arrows.length <= MAX_LABELLED_ARROWS && !isBackground) labelArrows(arrows, colors.faint);
}

/** Bars above the line of a node count the messages that it sent. Bars below count the lost ones among them. */
function drawHistograms(columns, alpha) {
  const max = columns.reduce((max, { first, end }) => Math.max(max, end - first), 1);
  for (const { x, first, end } of columns) {
    const samples = Math.min(end - first, SAMPLES_PER_COLUMN), weight = (end - first) / samples, counts = new Map();
    for (let sample = 0; sample < samples; sample++) {
      const message = view.messages[first + Math.floor(sample * weight)], lane = messages.from[message];
      if (lane >= summary.nodes) continue;
      const [sent, lost] = counts.get(lane) ?? [0, 0];
      counts.set(lane, [sent + weight, lost + (messages.loss[message] < 0 ? 0 : weight)]);
    }
    for (const [lane, both] of counts) {
      const { middle, height } = view.lanes[lane], [sent, lost] = both.map((count) => Math.sqrt(count / max) * Math.max(8, height / 2 - 18));
      fillBox(colors.message, x, middle - sent, COLUMN_WIDTH - 1, sent, alpha);
      if (lost) fillBox(colors.fault, x, middle, COLUMN_WIDTH - 1, lost, alpha + 0.2);
    }
  }
}

function findBar(index, period) {
  const lane = operations.lane[index], box = view.lanes[lane];
  const span = box && findSpan(operations.start[index], operations.end[index], period);
  if (!span) return null;
  const rows = operationRows[lane].length, pitch = Math.min(22, (box.height - 3) / rows);
  const y = box.middle + (rowOfOperation[index] - (rows - 1) / 2) * pitch;
  return { item: { type: "operation", index }, x1: span[0], y1: y, x2: span[0] + span[1], y2: y, reach: pitch / 2 - 1.5 };
}

function fillBar({ item: { index }, x1, x2, y1: y, reach }, color, textColor) {
  const width = x2 - x1, label = names[operations.label[index]];
  fillBox(color, x1, y - reach, width - (width > 3), 2 * reach);
  const textWidth = fillText(textColor, width > 150 ? describeOperation(index) : label, x1 + 4, y, width - 7);
  if (operations.point[index] >= 0 && width > 9) {
    pen.fillStyle = colors.ink;
    pen.beginPath();
    pen.arc(toX(operations.point[index]), y + (textWidth ? reach : 0), 2.2, 0, 2 * Math.PI);
    pen.fill();
  }
}

function drawOperations(period) {
  operationRows.forEach((rows, lane) => {
    const box = view.lanes[lane];
    if (!box || box.top + box.height < view.scroll || box.top > view.scroll + view.height) return;
    for (const { indices, maxEnd } of rows) {
      let i = bisect(indices.length, (i) => maxEnd[i] >= period[0]);
      while (i < indices.length && operations.start[indices[i]] <= period[1]) {
        const bar = findBar(indices[i], period);
        if (!bar) {
          i++;
          continue;
        }
        // One bar stands for all short operations that end in the next pixels.
        const covered = toTime(bar.x1 + 4), next = Math.max(i + 1, bisect(indices.length, (i) => maxEnd[i] > covered));
        const color = colors[names[operations.outcome[indices[i]]]];
        if (next > i + 1) fillBox(color, bar.x1, bar.y1 - bar.reach, Math.ceil(toX(maxEnd[next - 1]) - bar.x1), 2 * bar.reach);
        else fillBar(bar, color, colors.ink);
        shapes.push(bar);
        i = next;
      }
    }
  });
}

function findDot(index) {
  const box = view.lanes[steps.lane[index]], x = toX(steps.time[index]);
  return box && { item: { type: "step", index }, x1: x, y1: box.middle, x2: x, y2: box.middle, reach: 5 };
}

function fillDot(dot, color, radius) {
  const { x1: x, y1: y } = dot;
  pen.beginPath();
  if (steps.observations[dot.item.index] > 0) {
    for (const [right, down] of [[-1, 0], [0, -1], [1, 0], [0, 1]]) pen.lineTo(x + right * (radius + 1), y + down * (radius + 1));
    pen.fillStyle = color;
    pen.fill();
  } else {
    pen.arc(x, y, radius - 0.5, 0, 2 * Math.PI);
    Object.assign(pen, { fillStyle: colors.card, strokeStyle: color });
    pen.fill();
    pen.stroke();
  }
  shapes.push(dot);
}

function drawSteps() {
  visitColumns(steps.count, (i) => steps.time[i], ({ first, end, total }) => {
    if (total > MAX_DOTS && end - first > MAX_ARROWS_PER_COLUMN) return;
    for (let i = first; i < end; i++) {
      // An arrow already marks a received message.
      const dot = steps.lane[i] < summary.nodes && (steps.message[i] < 0 || steps.observations[i] > 0) && findDot(i);
      if (dot) fillDot(dot, colors.message, 3);
    }
  });
}

function findShape({ type, index }, period) {
  const [start, end] = findPeriod({ type, index });
  if (type === "fault" || end < period[0] || start > period[1]) return null;
  return { step: findDot, message: findArrow, operation: findBar }[type](index, period);
}

function drawHighlights(period) {
  const find = (type, items) => items.filter((item) => item?.type === type).map((item) => findShape(item, period)).filter(Boolean);
  const isShown = (index) => !view.hiddenKinds.has(messages.kind[index]);
  const causes = find("message", summary.causes.filter(isShown).map((index) => ({ type: "message", index })));
  const selected = view.selected ? [view.selected, ...listCauses(view.selected)] : [];
  if (summary.anomalies.length) drawDependencies(summary.anomalies[0], period);
  for (const bar of find("operation", summary.contradicting.map((index) => ({ type: "operation", index })))) {
    bar.x2 = Math.max(bar.x2, bar.x1 + 3);
    fillBar(bar, colors.violation, colors.card);
    shapes.push(bar);
  }
  strokeArrows(causes, colors.cause, 1.6, 1);
  strokeArrows(find("message", selected), colors.selected, 2.2, 1);
  for (const dot of find("step", summary.sentences.map((sentence) => sentence.subject))) fillDot(dot, colors.cause, 4);
  for (const dot of find("step", selected)) fillDot(dot, colors.selected, 5.5);
  for (const { x1, x2, y1, reach } of find("operation", selected)) {
    Object.assign(pen, { strokeStyle: colors.selected, lineWidth: 2 });
    pen.strokeRect(x1 - 1, y1 - reach - 1, x2 - x1 + 2, 2 * reach + 2);
  }
  for (const sentence of summary.sentences) if (sentence.number !== null) drawMarker(sentence, period);
  labelArrows(find("message", selected), colors.selected);
  labelArrows(causes.filter((arrow) => !selected.some((item) => isSameItem(item, arrow.item))), colors.cause);
}

/** Joins the transactions of a cycle. Each arrow bends to its left, so that opposite arrows do not cover each other. */
function drawDependencies({ transactions, cycle }, period) {
  for (const { from, to, type } of cycle) {
    const [start, end] = [from, to].map((place) => findShape({ type: "operation", index: transactions[place].operation }, period));
    if (!start || !end) continue;
    const down = Math.sign(end.y1 - start.y1);
    const [x1, x2] = [start.x1 + 0.7 * (start.x2 - start.x1), end.x1 + 0.3 * (end.x2 - end.x1)];
    const [y1, y2] = [start.y1 + (down || Math.sign(x1 - x2)) * start.reach, end.y1 - (down || Math.sign(x2 - x1)) * end.reach];
    const bend = Math.min(0.22, 110 / Math.hypot(x2 - x1, y2 - y1));
    const [bendX, bendY] = [(x1 + x2) / 2 + bend * (y2 - y1), Math.max(2, (y1 + y2) / 2 - bend * (x2 - x1))];
    Object.assign(pen, { strokeStyle: colors.violation, fillStyle: colors.violation, lineWidth: 1.6 });
    pen.beginPath();
    pen.moveTo(x1, y1);
    pen.quadraticCurveTo(bendX, bendY, x2, y2);
    pen.stroke();

    const angle = Math.atan2(y2 - bendY, x2 - bendX);
    pen.beginPath();
    pen.moveTo(x2, y2);
    for (const side of [-0.35, 0.35]) pen.lineTo(x2 - 11 * Math.cos(angle + side), y2 - 11 * Math.sin(angle + side));
    pen.fill();
    pen.lineWidth = 1;
    placeLabel(colors.violation, type, [[(x1 + 2 * bendX + x2) / 4, (y1 + 2 * bendY + y2) / 4]]);
  }
}

function drawMarker(sentence, period) {
  const shape = findShape(sentence.subject, period);
  if (!shape) return;
  const isStep = sentence.subject.type === "step", x = isStep ? shape.x1 : Math.max(shape.x1 - 11, LABEL_WIDTH + 9), y = shape.y1;
  pen.fillStyle = colors.violation;
  pen.beginPath();
  pen.arc(x, y, 8.5, 0, 2 * Math.PI);
  pen.fill();
  pen.font = `700 11px ${fontFamily}`;
  fillText(colors.card, String(sentence.number), x - 3.4, y + 0.5);
  labels.push({ x: x - 9, y, width: 18 });
  // A numbered sentence quotes its operation or observation first.
  const text = sentence.text.split("`")[1], center = (shape.x1 + shape.x2) / 2;
  const transaction = summary.anomalies[0]?.transactions.find(({ operation }) => operation === sentence.subject.index);
  if (transaction) {
    placeLabel(colors.violation, transaction.name, [-18, 18].map((down) => [x, y + down]).filter(([, row]) => row > 6));
  } else if (text && shape.x2 - shape.x1 < pen.measureText(text).width + 7) {
    placeLabel(colors.violation, text.length > 64 ? `${text.slice(0, 63)}…` : text, [-18, 18, -32, 32].map((down) => [center, y + down]));
  }
  pen.font = `11px ${fontFamily}`;
}

/** The overview changes only with the size of the page, its colours, and the matches of a search. */
let overviewImage = null;
let matchTimes = [];

function drawOverview([from, to]) {
  const canvas = byId("overview"), { clientWidth: width, clientHeight: height } = canvas;
  const toColumn = (time) => clamp(linearAxis.toPosition(time), 0, 1) * width;
  if (!overviewImage) {
    beginDrawing((overviewImage = document.createElement("canvas")), width, height);
    const counts = new Array(Math.floor(width / 3) + 1).fill(0);
    for (let i = 0; i < operations.count; i++) counts[Math.floor(toColumn(operations.end[i]) / 3)] += names[operations.outcome[i]] === "ok";
    const scale = (height - 9) / Math.max(1, ...counts);
    counts.forEach((count, i) => fillBox(colors.ok, 3 * i, height - count * scale, 3, count * scale));
    for (const { start, end } of faults.filter((fault) => fault.end >= firstTime)) {
      fillBox(colors.fault, toColumn(start), 0, Math.max(2, toColumn(Math.min(end, lastTime)) - toColumn(start)), 4, 0.7);
    }
    for (const column of new Set(matchTimes.map((time) => Math.floor(toColumn(time))))) fillBox(colors.ink, column, height - 7, 1, 7);
    if (summary.failedAt !== null) fillBox(colors.violation, Math.min(toColumn(summary.failedAt), width - 2), 0, 2, height);
  }
  beginDrawing(canvas);
  pen.drawImage(overviewImage, 0, 0, width, height);
  const x = toColumn(from), visible = Math.max(2, toColumn(to) - x);
  fillBox(colors.selected, x, 0, visible, height, 0.1);
  pen.strokeStyle = colors.selected;
  pen.strokeRect(x + 0.5, 0.5, visible - 1, height - 1);
}

/** Returns the topmost item near a point of the canvas. Dots and bars are preferred to the arrows that end there. */
function findItemAt(x, y) {
  const isNear = ({ x1, y1, x2, y2, reach }) => {
    const [right, down] = [x2 - x1, y2 - y1];
    const share = clamp(((x - x1) * right + (y - y1) * down) / (right * right + down * down || 1), 0, 1);
    return Math.hypot(x1 + share * right - x, y1 + share * down - y) <= reach;
  };
  const near = x < LABEL_WIDTH ? [] : shapes.filter((shape) => (shape.item.type === "fault") === y < view.lanesTop && isNear(shape));
  return (near.findLast((shape) => shape.item.type !== "message") ?? near.at(-1))?.item ?? null;
}
