import js from "@eslint/js";
import globals from "globals";

// The package and its tests run in Node, in pages and in workers, often within one file.
export default [
  js.configs.recommended,
  {
    languageOptions: { globals: { ...globals.nodeBuiltin, ...globals.browser, ...globals.worker } },
    linterOptions: { reportUnusedDisableDirectives: "error" },
  },
];
