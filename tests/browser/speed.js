// Prints the load time of two pages, and their frames a second while the view pans. Chromium draws without a GPU.

import fs from "node:fs";
import { createPage, launchBrowser, openPage } from "./pages.js";

const FRAMES = 180;

/** Runs in the page. Pans by 4 pixels in each frame, as a drag does. */
async function measureFramesPerSecond([seconds, frames]) {
  if (seconds) showPeriod(5e9, (5 + seconds) * 1e9);
  const nextFrame = () => new Promise(requestAnimationFrame), start = await nextFrame();
  let end = start;
  for (let frame = 0; frame < frames; frame++) {
    panBy(frame % 120 < 60 ? 4 : -4, 0);
    update();
    end = await nextFrame();
  }
  return Math.round((1000 * frames) / (end - start));
}

const browser = await launchBrowser();
for (const duration of ["18s", "60s"]) {
  const file = createPage("run", "raft/leader-partition", "--set", `duration="${duration}"`, "--timeline");
  const { page, problems } = await openPage(browser, file);
  const loaded = await page.evaluate(() => performance.getEntriesByName("ready")[0].startTime);
  console.log(await page.textContent("#facts"));
  console.log(`  ${(fs.statSync(file).size / 1e6).toFixed(1)} MB, first picture after ${Math.round(loaded)} ms`);
  for (const seconds of [0, 1, 0.08, 0.01]) {
    const rate = await page.evaluate(measureFramesPerSecond, [seconds, FRAMES]);
    console.log(`  ${rate} frames a second with ${seconds ? `${seconds} s` : "the whole run"} in view`);
  }
  if (problems.length) throw new Error(problems.join("\n"));
  await page.close();
}
await browser.close();
