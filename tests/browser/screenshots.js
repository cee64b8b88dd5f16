// Writes the pictures of README.md and the manual to the folder in the first argument, by default docs/images.

import path from "node:path";
import { createPage, launchBrowser, openPage, repository, waitForFrame } from "./pages.js";

const pictures = {
  "timeline-forgotten-vote": [createPage("run", "canary/raft-forgets-vote", "--seed", "0x9"), ""],
  "timeline-invalid": [createPage("run", "bugs/raft/vote-not-persisted"), ""],
  "timeline-stale-read": [createPage("run", "bugs/raft/reads-unconfirmed"), ""],
  "timeline-valid": [createPage("run", "raft/leader-partition", "--set", 'duration="12s"', "--timeline"), "#from=10.148&to=10.222"],
};
const browser = await launchBrowser();
for (const [name, [file, hash]] of Object.entries(pictures)) {
  const { page, problems } = await openPage(browser, file, hash);
  await waitForFrame(page);
  if (problems.length) throw new Error(problems.join("\n"));
  await page.screenshot({ path: path.join(process.argv[2] ?? path.join(repository, "docs/images"), `${name}.png`) });
}
await browser.close();
