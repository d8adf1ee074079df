import { defineConfig, globalIgnores } from "eslint/config";
import typescript from "typescript-eslint";

const FAKED = "Date performance queueMicrotask setImmediate setInterval clearInterval setTimeout clearTimeout".split(
  " ",
);

export default defineConfig(
  globalIgnores(["dist"]),
  {
    files: ["{src,test,conformance}/**/*.ts"],
    extends: [typescript.configs.strictTypeChecked, typescript.configs.stylisticTypeChecked],
    languageOptions: { parserOptions: { projectService: true } },
    rules: {
      "@typescript-eslint/no-confusing-void-expression": ["error", { ignoreArrowShorthand: true }],
      "@typescript-eslint/no-floating-promises": [
        "error",
        { allowForKnownSafeCalls: [{ from: "package", package: "node:test", name: "test" }] },
      ],
      // An empty string counts as unset.
      "@typescript-eslint/prefer-nullish-coalescing": ["error", { ignorePrimitives: { string: true } }],
      "@typescript-eslint/restrict-template-expressions": ["error", { allowNumber: true }],
    },
  },
  {
    // The application's tests may fake these, except in the worker's thread.
    files: ["src/**/*.ts"],
    ignores: ["src/worker/thread/*"],
    rules: { "no-restricted-globals": ["error", ...FAKED.map((name) => ({ name, message: "Use src/clock.ts." }))] },
  },
);
