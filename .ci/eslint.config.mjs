// The lints of `.ci/scripts`. Paths start at the root of the repository.

import js from "@eslint/js";
import stylistic from "@stylistic/eslint-plugin";
import globals from "globals";

const PAGES = "src/timeline/page/*.js";

export default [
  js.configs.recommended,
  {
    ignores: [PAGES],
    languageOptions: { sourceType: "commonjs", globals: globals.node },
    plugins: { stylistic },
    rules: { "stylistic/max-len": ["error", 100] },
  },
  {
    // The runner also serves programs that need Node.js 18.
    files: ["src/guest/runners/node/*.js"],
    languageOptions: { ecmaVersion: 2022 },
  },
  {
    files: [PAGES],
    languageOptions: { sourceType: "script", globals: globals.browser },
  },
];
