// Uses `timeline.html` with the mouse and the keyboard. Functions in `evaluate` see the variables of the page.

import assert from "node:assert/strict";
import fs from "node:fs";
import path from "node:path";
import { after, test } from "node:test";
import { createPage, folder, launchBrowser, openPage, waitForFrame } from "./pages.js";

const browser = await launchBrowser();
after(() => browser.close());
const staleRead = createPage("run", "bugs/raft/reads-unconfirmed", "--timeline");

function testPage(name, file, hash, use) {
  test(name, async () => {
    const { page, problems } = await openPage(browser, file, hash);
    await use(page);
    assert.deepEqual(problems, []);
    await page.close();
  });
}

const readPeriod = (page) => page.evaluate(() => findVisiblePeriod());

async function listDrawn(page, type) {
  await waitForFrame(page);
  return page.evaluate((type) => shapes.filter((shape) => shape.item.type === type).map((shape) => ({ ...shape, ...shape.item })), type);
}

testPage("an invalid run opens with its contradicting operations in red", staleRead, "", async (page) => {
  assert.equal(await page.textContent("#verdict"), "invalid");
  const [bars, contradicting] = [await listDrawn(page, "operation"), await page.evaluate(() => summary.contradicting)];
  assert.equal(contradicting.length, 3);
  for (const index of contradicting) {
    const { x1, x2, y1, reach } = bars.findLast((bar) => bar.index === index);
    const readPixel = ([x, y]) => [...byId("lanes").getContext("2d").getImageData(x, y, 1, 1).data];
    assert.ok(x2 - x1 > 30);
    assert.deepEqual(await page.evaluate(readPixel, [(x1 + x2) / 2, y1 - reach + 1.5]), [0xd0, 0x1f, 0x2f, 255]);
  }
});

testPage("a click on an operation shows the messages that caused it", staleRead, "", async (page) => {
  const impossible = await page.evaluate(() => summary.contradicting.at(-1));
  const { x1, x2, y1 } = (await listDrawn(page, "operation")).findLast((bar) => bar.index === impossible);
  await page.click("#lanes", { position: { x: (x1 + x2) / 2, y: y1 } });
  await page.waitForSelector("#selection >> text=c4: read");
  assert.match(await page.textContent("#selection"), /c4: read → 133.*n0 → c4: Done.*Some\(133\).*c4 → n0: Read.*c4: timer/s);
  assert.match(await page.textContent(".current"), /This result is impossible/);
  await page.keyboard.press("Escape");
  await page.waitForSelector("#selection", { state: "hidden" });
});

const forgottenVote = createPage("run", "bugs/raft/vote-not-persisted");
const readStateRows = (page, selector) => page.locator(`.state ${selector}`).evaluateAll((rows) => rows.map((row) => [...row.cells].map((cell) => cell.textContent)));

testPage("the page opens at the faulty step", forgottenVote, "", async (page) => {
  assert.match(await page.textContent("#selection"), /n2: received RequestVote from n1/);
  assert.deepEqual((await readStateRows(page, "tr.changed")).find(([name]) => name === "vote"), ["vote", "Some(n0)", "Some(n1)"]);
});

testPage("idle time is folded away", staleRead, "", async (page) => {
  const [from, to] = await readPeriod(page);
  const folded = await page.evaluate(() => folds.map(([start, end]) => ({ time: end - start, share: (toX(end) - toX(start)) / view.width })));
  const sum = (name) => folded.reduce((sum, fold) => sum + fold[name], 0);
  assert.ok(sum("time") > 0.7 * (to - from) && sum("share") < 0.2, JSON.stringify(folded));
});

testPage("a click on an event shows the state before and after it", forgottenVote, "#at=1", async (page) => {
  await page.getByText("n2 restarted, and had vote").click();
  await page.waitForSelector(".state");
  const changed = await readStateRows(page, "tr.changed");
  assert.deepEqual(changed.find(([name]) => name === "vote"), ["vote", "Some(n1)", "None"]);
  assert.deepEqual((await readStateRows(page, "tbody tr")).find(([name]) => name === "term"), ["term", "3"]);
  await page.getByRole("button", { name: /^log: show \d+ more$/ }).click();
  assert.match((await readStateRows(page, "tbody tr")).find(([name]) => name === "entry 1")[1], /^Noop \(term \d\)$/);
});

testPage("the state of a node is text", forgottenVote, "#at=1", async (page) => {
  const markup = "<img src=x onerror=alert(3)>";
  await page.evaluate((markup) => stateBlocks.set(2, { parts: [["log", markup]], step: [0], part: [0], value: [markup] }), markup);
  await page.getByText("n2 restarted, and had vote").click();
  await page.waitForSelector(".state");
  assert.deepEqual(await readStateRows(page, "tbody tr"), [[markup, markup]]);
  assert.equal(await page.locator("img").count(), 0);
});

testPage("the mouse and the keyboard pan and zoom", staleRead, "#from=2&to=2.1", async (page) => {
  const changeBy = async (act) => {
    const [from, to] = await readPeriod(page);
    await act();
    await page.waitForFunction((from) => findVisiblePeriod()[0] !== from, from);
    const [newFrom, newTo] = await readPeriod(page);
    return [Math.sign(Math.round(newFrom - from)), Math.sign(Math.round(newTo - to))];
  };
  for (const [key, expected] of Object.entries({ ArrowRight: [1, 1], ArrowLeft: [-1, -1], "+": [1, -1], "-": [-1, 1] })) {
    assert.deepEqual(await changeBy(() => page.keyboard.press(key)), expected, key);
  }
  await page.mouse.move(600, 400);
  assert.deepEqual(await changeBy(() => page.mouse.wheel(0, -200)), [1, -1]);
  await page.mouse.down();
  assert.deepEqual(await changeBy(() => page.mouse.move(400, 400)), [1, 1]);
  await page.mouse.up();
  await page.keyboard.press("0");
  const [from, to] = await readPeriod(page);
  assert.ok(from <= 0 && to >= 5e9);
});

testPage("filters hide messages, and the link restores the view", staleRead, "#at=0.5", async (page) => {
  const describe = (indices) => indices.map((i) => `${names[messages.kind[i]]} ${messages.from[i]} ${messages.to[i]}`).join();
  const listArrows = async (page) => page.evaluate(describe, (await listDrawn(page, "message")).map((arrow) => arrow.index));
  const before = await listArrows(page);
  for (const name of ["Appended", "n1"]) await page.getByRole("button", { name, exact: true }).click();
  await page.keyboard.press("j");
  const arrows = await listArrows(page);
  for (const pattern of [/Appended/, / 1\b/]) assert.deepEqual([pattern.test(before), pattern.test(arrows)], [true, false]);
  assert.match(arrows, /AppendEntries/);
  const other = (await openPage(browser, staleRead, await page.getAttribute("#link", "href"))).page;
  assert.equal(await listArrows(other), arrows);
  for (const one of [page, other]) await one.waitForSelector("#selection");
  assert.equal(await other.textContent("#selection"), await page.textContent("#selection"));
});

testPage("the search finds texts that are not loaded yet", staleRead, "#at=0.2", async (page) => {
  assert.equal(await page.evaluate(() => textBlocks.size), 0);
  await page.keyboard.press("/");
  await page.keyboard.type("role: leader, TERM: 5");
  await page.keyboard.press("Enter");
  await page.waitForSelector("#selection");
  assert.equal(await page.textContent("#matches"), "1 of 1");
  assert.match(await page.textContent("#selection"), /Role \{ role: Leader, term: 5 \}/);
  assert.ok((await readPeriod(page))[0] > 3e9);
});

testPage("a wrong address opens the failure", staleRead, "#from=9&to=x&step=99999999&hide=<b>&at=", async (page) => {
  assert.equal(await page.getAttribute("#stretch", "aria-pressed"), "true");
});

const MARKUP = "</script><img src=x onerror=alert(1)>\u2028<!--";
const operationsWithMarkup = [["write", MARKUP], ["write", 2], ["read", MARKUP]];
const events = operationsWithMarkup.flatMap(([f, value]) => ["invoke", "ok"].map((type) => ({ process: 0, type, f, key: MARKUP, value })));
fs.writeFileSync(path.join(folder, "<img src=x onerror=alert(2)>.jsonl"), events.map((event) => JSON.stringify(event)).join("\n"));

testPage("values of a history are text", createPage("check", "<img src=x onerror=alert(2)>.jsonl", "--html"), "", async (page) => {
  const [{ x1, x2, y1 }] = await listDrawn(page, "operation");
  await page.click("#lanes", { position: { x: (x1 + x2) / 2, y: y1 } });
  await page.mouse.move(x1 + 40, (await page.locator("#lanes").boundingBox()).y + y1);
  for (const id of ["#title", "#sections", "#selection", "#tooltip"]) {
    await page.waitForSelector(id);
    assert.match(await page.textContent(id), /<img src=x onerror=alert/, id);
  }
  assert.equal(await page.locator("img").count(), 0);
});

const description = `description=${JSON.stringify(MARKUP)}`;
testPage("the description of a scenario is text", createPage("run", "bugs/abd/amnesia", "--set", description), "", async (page) => {
  assert.equal(await page.textContent("#description"), MARKUP);
});

fs.writeFileSync(path.join(folder, "empty.jsonl"), "");
testPage("an empty history has a page", createPage("check", "empty.jsonl", "--html=empty.html"), "", async (page) => {
  for (const key of "j+-0ftn") await page.keyboard.press(key);
  await waitForFrame(page);
  assert.equal(await page.textContent("#verdict"), "unknown");
});

const withRoles = createPage("run", "arangodb/leader-isolated", "--timeline");
testPage("lanes name their roles, and links name their ids", withRoles, "#hide=n5", async (page) => {
  const findButton = (name) => page.getByRole("button", { name, exact: true });
  assert.equal(await findButton("n5 (dbserver 0)").getAttribute("aria-pressed"), "false");
  await findButton("n6 (dbserver 1)").click();
  await waitForFrame(page);
  assert.match(await page.getAttribute("#link", "href"), /hide=n6(&|$)/);
  const fits = (label) => ((pen.font = `600 13px ${fontFamily}`), pen.measureText(label).width <= LABEL_WIDTH - 12);
  assert.ok(await page.evaluate(fits, "n0 (coordinator 0)"));
});
