import assert from "node:assert/strict";
import { test } from "node:test";
import { StoreError } from "../src/errors.js";
import { Backoff } from "../src/transport/retry.js";

test("large requests back off longer under overload", () => {
  const longest = (reason: string, bytes: number) => {
    const backoff = new Backoff(3);
    const failed = { error: new StoreError(reason, ""), next: "retry", mayHaveApplied: false } as const;
    return Math.max(...Array.from({ length: 10 }, () => backoff.after(failed, bytes, 0.5)));
  };
  assert.equal(longest("QUOTA", 100), 500);
  assert.equal(longest("QUOTA", 1 << 20), 4_000);
  assert.equal(longest("QUOTA", 8 << 20), 4_000);
  assert.equal(longest("OUTCOME_UNKNOWN", 1 << 20), 500);
});
