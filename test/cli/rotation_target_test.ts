/** Which CA `proa cert rotate` ends, by the state of the cluster and `--replace`. */
import { expect, test } from "bun:test";
import { rotationTarget } from "../../cli/commands/cert/rotation_target.ts";

const first = { fingerprint: "aaaa", previous: null, exposed_to: [], ended: null };
const during = { ...first, fingerprint: "bbbb", previous: { fingerprint: "aaaa" } };
const after = { ...first, fingerprint: "bbbb", ended: { fingerprint: "aaaa", at: "2030-01-01T00:00:00Z" } };

test.each([
  ["the first CA", first, undefined, "start aaaa"],
  ["a rotation in progress", during, undefined, "continue aaaa"],
  ["a rotation in progress", during, "aa", "continue aaaa"],
  ["a rotation in progress", during, "bb", "exit 6"],
  ["a finished rotation", after, undefined, "repeat bbbb"],
  ["a finished rotation", after, "aa", "ended aaaa"],
  ["a finished rotation", after, "bb", "start bbbb"],
  ["a finished rotation", after, "cc", "exit 5"],
  ["a later removal", { ...after, exposed_to: [2] }, undefined, "start bbbb"],
  ["a later removal", { ...after, exposed_to: [2] }, "aa", "ended aaaa"],
  ["a later restore", { ...after, inherited: true }, undefined, "start bbbb"],
])("the target for %s (case %#)", (_, status, replace, expected) => {
  const outcome = Promise.try(() => rotationTarget(status, { replace })).then(
    ({ kind, fingerprint }) => `${kind} ${fingerprint}`,
    ({ exit }) => `exit ${exit}`,
  );
  return expect(outcome).resolves.toBe(expected);
});
