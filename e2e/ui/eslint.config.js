// Lints the web UI's modules. The harness sets NODE_PATH to the TypeScript client's tools.

const { defineConfig } = require("eslint/config");
const typescript = require("typescript-eslint");

const PARSE_MARKUP = ["innerHTML", "outerHTML", "insertAdjacentHTML", "setHTMLUnsafe", "createContextualFragment"];

module.exports = defineConfig({
  extends: [typescript.configs.recommendedTypeChecked],
  languageOptions: { parserOptions: { projectService: true } },
  rules: {
    eqeqeq: "error",
    "prefer-const": "error",
    "no-restricted-properties": [
      "error",
      ...PARSE_MARKUP.map((property) => ({ property, message: "User text must stay text: use h()." })),
    ],
  },
});
