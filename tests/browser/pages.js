// Creates pages with the program that the variable ATROPOS names, and opens them in headless Chromium.

import { spawnSync } from "node:child_process";
import fs from "node:fs";
import os from "node:os";
import path from "node:path";
import { pathToFileURL } from "node:url";
import { chromium } from "playwright-core";

export const repository = path.resolve(import.meta.dirname, "../..");
const program = path.resolve(process.env.ATROPOS ?? path.join(repository, "target/release/atropos"));

export const folder = fs.mkdtempSync(path.join(os.tmpdir(), "atropos-pages-"));
process.on("exit", () => fs.rmSync(folder, { recursive: true }));

/** Runs a command of atropos, and returns the path of its page. */
export function createPage(...words) {
  const { stdout, stderr, error } = spawnSync(program, words, { cwd: folder, encoding: "utf8" });
  const page = stdout?.match(/^To see the \w+, open (.*)$/m);
  if (!page) throw new Error(`${program} ${words.join(" ")} wrote no page: ${error ?? stderr}`);
  return path.join(folder, page[1]);
}

export function launchBrowser() {
  const folders = process.env.PATH.split(path.delimiter);
  const candidates = ["chromium", "chromium-browser"].flatMap((name) => folders.map((folder) => path.join(folder, name)));
  const executablePath = candidates.find(fs.existsSync);
  if (!executablePath) throw new Error("chromium is not on the PATH");
  return chromium.launch({ executablePath, args: ["--disable-gpu", "--disable-quic"] });
}

/** `problems` collects script errors, dialogs, and all requests except that of the page. */
export async function openPage(browser, file, hash = "") {
  const page = await browser.newPage({ viewport: { width: 1440, height: 860 } }), problems = [];
  const address = pathToFileURL(file).href;
  page.on("pageerror", (error) => problems.push(error.stack));
  page.on("console", (message) => message.type() === "error" && problems.push(message.text()));
  page.on("dialog", (dialog) => (problems.push(`dialog ${dialog.message()}`), dialog.dismiss()));
  page.on("request", (request) => request.url().startsWith(address) || problems.push(`request ${request.url()}`));
  await page.goto(address + hash);
  await page.waitForSelector("body[data-state=ready]");
  return { page, problems };
}

export const waitForFrame = (page) => page.evaluate(() => new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done))));
