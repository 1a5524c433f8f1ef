/** The error of `proa cert rotate` at its timeout. In a real cluster, the state at that moment depends on the load. */
import { expect, test } from "bun:test";
import { unfinishedError } from "../../cli/commands/cert/rotation_report.ts";

const plain = { replace: "0a0a0a0a" };

test("a timeout after the old CA has ended asks for another rotation only if the new CA is exposed", () => {
  const ended = { ca: "", fingerprint: "", previous: null, waiting_for: [3], missed_by: [], exposed_to: [] };
  const { exit, message, hint } = unfinishedError(ended, plain);
  expect([exit, message]).toEqual([124, "The old CA has ended, but node 3 did not confirm that before the timeout"]);
  expect(hint).toEndWith("to wait again, run proa cert rotate --replace 0a0a0a0a");
  expect(unfinishedError({ ...ended, exposed_to: [4] }, plain).hint).toContain("node 4 left during the rotation");
});

test("a timeout names the member that the rotation waits for, and both ways to continue without it", () => {
  const previous = { fingerprint: "", ends_at: "" };
  const status = { ca: "", fingerprint: "", previous, waiting_for: [2], missed_by: [], exposed_to: [] };
  const { message, hint } = unfinishedError(status, plain);
  expect(message).toContain("waits for node 2");
  expect(hint).toMatch(/proa cluster remove 2.*proa cert rotate --replace 0a0a0a0a --force/);
  expect(unfinishedError(status, { ...plain, overlapMs: 7_200_000 }).hint).toEndWith("--overlap 2h --force");
});
