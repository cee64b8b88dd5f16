// Fills the heading and the side panel. Texts of the run enter the document only as text nodes.

function createElement(tag, properties = {}, ...children) {
  const element = Object.assign(document.createElement(tag), properties);
  element.append(...children);
  return element;
}

/** Maps each element that stands for an item to this item. */
const itemOfElement = new WeakMap();

/** Backticks enclose code. */
function createSentence({ text, depth = 0, number = null, subject = null }) {
  const parts = text.split("`");
  const isCode = (i) => i % 2 === 1 && parts.length % 2 === 1;
  const children = parts.length % 2 ? parts.map((part, i) => (isCode(i) ? createElement("code", {}, part) : part)) : [text];
  const element = createElement("p", { className: `sentence depth-${depth}` }, ...children);
  if (number !== null) element.dataset.number = number;
  if (subject) {
    element.tabIndex = 0;
    itemOfElement.set(element, subject);
  }
  return element;
}

function describeAnomaly(anomaly) {
  const describeTransaction = ({ name, operation, text }) =>
    createSentence({ text: `${name} is ${text}.`, depth: 2, subject: { type: "operation", index: operation } });
  return [
    createSentence({ text: `\`${anomaly.name}\`` }),
    ...(anomaly.cycle.length ? [createCycleDrawing(anomaly)] : []),
    ...anomaly.sentences.map((text) => createSentence({ text: `${text}.`, depth: 1 })),
    ...anomaly.transactions.map(describeTransaction),
  ];
}

function fillPanel() {
  document.title = `${summary.title}: ${summary.verdict}`;
  byId("title").textContent = summary.title;
  Object.assign(byId("verdict"), { textContent: summary.verdict, className: summary.verdict });
  byId("facts").textContent = summary.facts.join(" · ");
  byId("description").textContent = summary.description ?? "";
  const addSection = (title, ...children) => byId("sections").append(createElement("section", {}, createElement("h2", {}, title), ...children));
  if (summary.sentences.length) {
    const sentences = summary.sentences.map(createSentence);
    sentences[0].classList.add("claim");
    if (summary.anomalies[0]?.cycle.length) sentences.splice(1, 0, createCycleDrawing(summary.anomalies[0]));
    addSection("Explanation", ...sentences);
  }
  for (const anomaly of summary.anomalies.slice(1)) addSection("Another anomaly", ...describeAnomaly(anomaly));
  for (const [title, sentences] of summary.sections) addSection(title, ...sentences.map((text) => createSentence({ text })));
  if (summary.failureShare.length) {
    const caption = createSentence({ text: "Share of runs that fail if all random choices after a time are drawn again." });
    addSection("When the failure became likely", caption, createElement("canvas", { id: "failure-share" }));
  }
  byId("help").open = summary.sentences.length === 0;
}

function drawFailureShare() {
  const canvas = byId("failure-share"), points = [...summary.failureShare].sort((a, b) => a[0] - b[0]);
  if (!canvas) return;
  beginDrawing(canvas);
  const [left, right, top, bottom] = [38, canvas.clientWidth - 6, 8, canvas.clientHeight - 26];
  const [first, last] = [points[0][0], points.at(-1)[0]];
  const toColumn = (time) => left + clamp((time - first) / (last - first || 1), 0, 1) * (right - left);
  const toRow = (share) => bottom - share * (bottom - top);
  for (const share of [0, 0.5, 1]) {
    fillBox(colors.line, left, toRow(share), right - left, 1);
    fillText(colors.faint, `${100 * share}%`, 0, toRow(share));
  }
  for (const { start, end } of faults.filter((fault) => fault.start <= last && fault.end >= first)) {
    fillBox(colors.fault, toColumn(start), bottom + 5, Math.max(2, toColumn(end) - toColumn(start)), 3, 0.7);
  }
  const [firstText, lastText] = [first, last].map((time) => formatTime(time, 1e6));
  fillText(colors.faint, firstText, left, bottom + 18);
  fillText(colors.faint, lastText, right - pen.measureText(lastText).width, bottom + 18);
  Object.assign(pen, { strokeStyle: colors.violation, lineWidth: 1.5 });
  pen.beginPath();
  for (const [time, share] of points) pen.lineTo(toColumn(time), toRow(share));
  pen.stroke();
  for (const [time, share] of points) fillBox(colors.violation, toColumn(time) - 2, toRow(share) - 2, 4, 4);
}

async function fillSelection() {
  const item = view.selected, panel = byId("selection");
  for (const element of byId("sections").querySelectorAll(".sentence")) {
    const own = itemOfElement.get(element), isOfStep = own && item?.type === "step" && findStepAtNode(own) === item.index;
    element.classList.toggle("current", Boolean(isOfStep) || isSameItem(own, item));
  }
  if (!item) return void (panel.hidden = true);
  const receiver = item.type === "message" ? messages.receiver[item.index] : -1;
  const effects = receiver >= 0 && steps.observations[receiver] > 0 ? [{ type: "step", index: receiver }] : [];
  const describe = async (subject) => {
    const { heading, facts, texts } = await describeItem(subject);
    const code = texts.map((text) => createElement("p", { className: "sentence" }, createElement("code", {}, text)));
    return [createSentence({ text: [heading, ...facts].join("; "), subject }), ...code];
  };
  const groups = [["Selected", [item]], ["Observed by the receiver", effects], ["Causes, latest first", listCauses(item)]];
  const children = [];
  for (const [title, items] of groups.filter(([, items]) => items.length)) {
    children.push(createElement("h2", {}, title), ...(await Promise.all(items.map(describe))).flat());
    if (title === "Selected") children.push(...(await describeState(item)));
  }
  // The user may have selected another item while the texts were unpacked.
  if (item !== view.selected) return;
  panel.replaceChildren(...children);
  Object.assign(panel, { hidden: false, scrollTop: 0 });
}

const MAX_FILTER_BUTTONS = 200;

/** A click hides or shows one entry. A click with Shift shows only this entry, or all entries again. */
function fillFilter(id, title, entries, hidden, onChange) {
  const buttons = entries.slice(0, MAX_FILTER_BUTTONS).map(([key, name]) => {
    const button = createElement("button", { title: "Click to hide or show. Shift-click to show only this." }, name);
    button.ariaPressed = String(!hidden.has(key));
    button.onclick = ({ shiftKey }) => {
      const isAlone = !hidden.has(key) && hidden.size === entries.length - 1;
      if (shiftKey) for (const [other] of entries) other === key || isAlone ? hidden.delete(other) : hidden.add(other);
      else if (!hidden.delete(key)) hidden.add(key);
      buttons.forEach((button, i) => (button.ariaPressed = String(!hidden.has(entries[i][0]))));
      onChange();
    };
    return button;
  });
  byId(id).replaceChildren(...(buttons.length ? [createElement("span", {}, title), ...buttons] : []));
}
