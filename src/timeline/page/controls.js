// Connects the mouse, the keyboard and the address to the view, and starts the page.

let isFrameRequested = false, addressTimer = 0;

function update() {
  byId("stretch").ariaPressed = String(view.axis === stretchedAxis);
  byId("link").href = formatAddress();
  // Browsers limit how often a page may change its address.
  clearTimeout(addressTimer);
  addressTimer = setTimeout(() => history.replaceState(null, "", formatAddress()), 300);
  if (isFrameRequested) return;
  isFrameRequested = true;
  requestAnimationFrame(() => {
    isFrameRequested = false;
    drawFrame();
  });
}

function select(item, { reveals = true } = {}) {
  view.selected = item;
  if (item && reveals) reveal(item);
  update();
  return fillSelection();
}

/** The address has times in seconds, or numbers of events if the history has no times. */
const addressUnit = summary.countsEvents ? 1 : 1e9;

function formatAddress() {
  const [from, to] = findVisiblePeriod().map((time) => Number((time / addressUnit).toFixed(9)));
  const fields = new URLSearchParams({ from, to });
  if (view.axis === stretchedAxis) fields.set("stretch", "1");
  if (view.selected) fields.set(view.selected.type, view.selected.index);
  for (const lane of view.hiddenLanes) fields.append("hide", summary.lanes[lane]);
  for (const kind of view.hiddenKinds) fields.append("hide-kind", names[kind]);
  return `#${fields}`;
}

function readAddress() {
  const fields = new URLSearchParams(location.hash.slice(1));
  const [at, from, to] = ["at", "from", "to"].map((name) => parseFloat(fields.get(name)) * addressUnit);
  const findAll = (name, list) => new Set(fields.getAll(name).map((text) => list.indexOf(text)).filter((index) => index >= 0));
  Object.assign(view, { hiddenLanes: findAll("hide", summary.lanes), hiddenKinds: findAll("hide-kind", names) });
  const onChange = () => (applyFilters(), update());
  const kinds = [...new Set(messages.kind)].map((kind) => [kind, names[kind]]).sort((a, b) => (a[1] < b[1] ? -1 : 1));
  fillFilter("lane-filter", "Lanes", [...summary.laneLabels.entries()], view.hiddenLanes, onChange);
  fillFilter("kind-filter", "Messages", kinds, view.hiddenKinds, onChange);
  applyFilters();
  showAll();
  if (from < to && Number.isFinite(to - from)) {
    if (fields.has("stretch") && stretchedAxis) view.axis = stretchedAxis;
    showPeriod(from, to);
  } else if (Number.isFinite(at)) {
    showPeriod(...findReadablePeriod(at));
  } else {
    showFailure();
  }
  const items = ["step", "message", "operation", "fault"].map((type) => ({ type, index: parseInt(fields.get(type)) }));
  if (location.hash.length <= 1 && summary.focus !== null) return openAtFocus();
  select(items.find(({ type, index }) => index >= 0 && index < countItems(type)) ?? null, { reveals: !(from < to) });
}

/** Selects the step that the explanation suspects most, and scrolls to its sentence. */
async function openAtFocus() {
  await select({ type: "step", index: summary.focus });
  document.querySelector(".sentence.current")?.scrollIntoView({ block: "nearest" });
}

function showAll() {
  view.axis = linearAxis;
  showPeriod(firstTime, lastTime, 0.01);
}

const search = { query: "", matches: [], current: -1 };

async function startSearch() {
  const query = byId("search").value, isObsolete = () => query !== byId("search").value;
  byId("matches").textContent = query && "searching…";
  const matches = query ? await findMatches(query, isObsolete) : [];
  if (!matches) return;
  const [from] = findVisiblePeriod();
  Object.assign(search, { query, matches, current: bisect(matches.length, (i) => matches[i].time >= from) - 1 });
  [matchTimes, overviewImage] = [matches.map((match) => match.time), null];
  byId("matches").textContent = query && "no match";
  moveToMatch(1);
  update();
}

function moveToMatch(direction) {
  const count = search.matches.length;
  if (count === 0) return;
  search.current = (search.current + direction + count) % count;
  byId("matches").textContent = `${search.current + 1} of ${count}${count === MAX_MATCHES ? " or more" : ""}`;
  select(search.matches[search.current]);
}

/** Selects the next step in a visible lane. A history has no steps, so there it selects the next operation. */
function moveSelection(direction) {
  const [type, times, lanes] = steps.count ? ["step", steps.time, steps.lane] : ["operation", operations.start, operations.lane];
  const time = view.selected ? findPeriod(view.selected)[0] : toTime(view.width / 2);
  let index = view.selected?.type === type ? view.selected.index + direction : bisect(times.length, (i) => times[i] >= time) - (direction < 0);
  while (view.hiddenLanes.has(lanes[index])) index += direction;
  if (index >= 0 && index < times.length) select({ type, index });
}

const zoomAtCenter = (factor) => zoomAt((LABEL_WIDTH + view.width) / 2, factor);
const toggleStretch = () => stretchedAxis && changeAxis(view.axis === linearAxis ? stretchedAxis : linearAxis);

const KEYS = new Map([
  ["ArrowLeft", () => panBy(-view.width / 8, 0)],
  ["ArrowRight", () => panBy(view.width / 8, 0)],
  ["ArrowUp", () => panBy(0, -60)],
  ["ArrowDown", () => panBy(0, 60)],
  ["+", () => zoomAtCenter(1.6)],
  ["=", () => zoomAtCenter(1.6)],
  ["-", () => zoomAtCenter(1 / 1.6)],
  ["0", showAll],
  ["f", showFailure],
  ["t", toggleStretch],
  ["j", () => moveSelection(1)],
  ["k", () => moveSelection(-1)],
  ["n", () => moveToMatch(1)],
  ["N", () => moveToMatch(-1)],
  ["/", () => byId("search").select()],
  ["Escape", () => select(null)],
]);

function connectKeysAndButtons() {
  const buttons = { "zoom-in": "+", "zoom-out": "-", "show-all": "0", "show-failure": "f", stretch: "t" };
  for (const [id, key] of Object.entries(buttons)) byId(id).onclick = () => (KEYS.get(key)(), update());
  byId("show-failure").hidden = summary.failedAt === null;
  byId("stretch").hidden = !stretchedAxis;
  byId("search").oninput = ({ target }) => target.value === "" && startSearch();
  document.querySelector("aside").onclick = ({ target }) => {
    const item = itemOfElement.get(target.closest(".sentence"));
    if (item && getSelection().isCollapsed) select(item);
  };
  onkeydown = (event) => {
    const { key, target } = event;
    if (target === byId("search")) {
      if (key === "Enter") target.value === search.query ? moveToMatch(event.shiftKey ? -1 : 1) : startSearch();
      if (key === "Escape") target.blur();
    } else if (key === "Enter" && itemOfElement.has(target)) {
      select(itemOfElement.get(target));
    } else if (KEYS.has(key) && !event.ctrlKey && !event.metaKey && !event.altKey) {
      event.preventDefault();
      KEYS.get(key)();
      update();
    }
  };
}

let hovered = null;

async function showTooltip(item, x, y) {
  const tooltip = byId("tooltip");
  hovered = item;
  byId("lanes").style.cursor = item ? "pointer" : "";
  const description = item && (await describeItem(item));
  if (hovered !== item) return;
  tooltip.hidden = !item;
  if (!item) return;
  tooltip.textContent = [description.heading, ...description.facts, ...description.texts].join("\n");
  tooltip.style.left = "0";
  tooltip.style.left = `${clamp(x + 14, 0, view.width - tooltip.offsetWidth - 4)}px`;
  tooltip.style.top = `${y + 18 + tooltip.offsetHeight < view.height ? y + 18 : Math.max(0, y - 12 - tooltip.offsetHeight)}px`;
}

function connectPointer() {
  const canvas = byId("lanes"), overview = byId("overview");
  let drag = null;
  canvas.onpointerdown = ({ pointerId, offsetX: x, offsetY: y }) => {
    canvas.setPointerCapture(pointerId);
    drag = { x, y, distance: 0 };
  };
  canvas.onpointermove = ({ offsetX: x, offsetY: y }) => {
    showTooltip(drag ? null : findItemAt(x, y), x, y);
    if (!drag) return;
    panBy(drag.x - x, drag.y - y);
    drag = { x, y, distance: drag.distance + Math.hypot(drag.x - x, drag.y - y) };
    update();
  };
  canvas.onpointerup = ({ offsetX: x, offsetY: y }) => {
    if (drag?.distance < 4) select(findItemAt(x, y), { reveals: false });
    drag = null;
  };
  canvas.onpointercancel = () => (drag = null);
  canvas.onpointerleave = () => showTooltip(null);
  canvas.addEventListener("wheel", (event) => {
    event.preventDefault();
    const [right, down] = [event.deltaX, event.deltaY].map((delta) => delta * (event.deltaMode ? 30 : 1));
    if (event.shiftKey || event.offsetX < LABEL_WIDTH) panBy(0, right + down);
    else if (Math.abs(right) > Math.abs(down)) panBy(right, 0);
    // Browsers report a pinch on a touchpad as small steps with the Control key.
    else zoomAt(event.offsetX, Math.exp(-clamp(down * (event.ctrlKey ? 0.012 : 0.003), -1, 1)));
    showTooltip(null);
    update();
  }, { passive: false });
  overview.onpointerdown = overview.onpointermove = ({ buttons, offsetX }) => {
    if (!buttons) return;
    const [from, to] = findVisiblePeriod(), time = linearAxis.toTime(offsetX / overview.clientWidth);
    view.axis = linearAxis;
    showPeriod(...(to - from > lastTime - firstTime ? findReadablePeriod(time) : [time - (to - from) / 2, time + (to - from) / 2]));
    update();
  };
}

function adaptToWindow() {
  Object.assign(view, { width: byId("lanes").clientWidth, height: byId("lanes").clientHeight });
  readStyles();
  layOutLanes();
  drawFailureShare();
  drawFrame();
}

async function startPage() {
  fillPanel();
  await loadTables();
  assignOperationRows();
  Object.assign(view, { width: byId("lanes").clientWidth, height: byId("lanes").clientHeight });
  connectKeysAndButtons();
  connectPointer();
  const opened = readAddress();
  adaptToWindow();
  onhashchange = readAddress;
  new ResizeObserver(adaptToWindow).observe(byId("stage"));
  matchMedia("(prefers-color-scheme: dark)").onchange = adaptToWindow;
  await opened;
  performance.mark("ready");
  document.body.dataset.state = "ready";
}

startPage().catch((error) => {
  byId("facts").textContent = `The page cannot be shown: ${error}`;
  throw error;
});
