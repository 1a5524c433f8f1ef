/** Which flags a job takes from the command that has started it. */
import { expect, test } from "bun:test";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { checksumsOf, type Parent, withParentTarget } from "../../src/client/parent_command.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";

const staging: Omit<Parent, "checksums"> = {
  flags: { context: "ops", endpoints: ["a:1"], ca: "/ca.crt", clusterId: "aaaaaa", space: "staging" },
  context: "ops",
  usesConnectionVariable: false,
  endpoints: ["a:1"],
  spaceFlag: "context",
};

/** The variables of a job whose parent was started with `shell`. */
const jobOf = (shell = {}, parent = staging) => ({
  ...shell,
  PROA_PARENT: JSON.stringify({ ...parent, checksums: checksumsOf(shell) }),
});

test("a job takes the flags of its parent, unless it has its own", () => {
  expect(withParentTarget({}, jobOf())).toEqual(staging.flags);
  expect(withParentTarget({ space: "own", endpoints: ["a:1"] }, jobOf())).toEqual({ ...staging.flags, space: "own" });
  expect(withParentTarget({}, { ...jobOf(), PROA_SPACE: "own" }).space).toBeUndefined();
  expect(withParentTarget({}, jobOf(), false).space).toBeUndefined();
  expect(withParentTarget({ context: "ops" }, jobOf())).toEqual({ context: "ops", space: "staging" });
});

test("a job keeps its parent's context when the current context changes", () => {
  expect(withParentTarget({}, jobOf({}, { ...staging, flags: {} })).context).toBe("ops");
  // This job has no such context.
  expect(withParentTarget({ endpoints: ["a:1"] }, jobOf({}, { ...staging, flags: {} })).context).toBeUndefined();
});

test("a job that names another cluster takes nothing from its parent", () => {
  for (const own of [{ context: "other" }, { endpoints: ["a:1", "b:1"], space: "own" }])
    expect(withParentTarget(own, jobOf())).toEqual(own);
  for (const set of [{ PROA_CONTEXT: "other" }, { PROA_CONNECTION: "x" }, { PROA_ENDPOINTS: "b:1", PROA_SPACE: "own" }])
    expect(withParentTarget({}, { ...jobOf(), ...set })).toEqual({});
});

test("a job that could mean either of two places is refused", () => {
  expect(() => withParentTarget({ endpoints: ["b:1"] }, jobOf())).toThrow("other endpoints and no space");
  const withFlag = jobOf({}, { ...staging, flags: { space: "staging" }, spaceFlag: "space" });
  expect(() => withParentTarget({ context: "ops" }, withFlag)).toThrow("a context with another space");
  expect(() => withParentTarget({}, { ...withFlag, PROA_CONTEXT: "ops" })).toThrow("a context with another space");
  expect(withParentTarget({ context: "ops", space: "own" }, withFlag).space).toBe("own");
  for (const name of ["PROA_SPACE", "PROA_CONTEXT", "PROA_ENDPOINTS", "PROA_CONNECTION"])
    expect(() => withParentTarget({}, jobOf({ [name]: "other" }))).toThrow(`${name} names another`);
  const agreeing = { PROA_SPACE: "staging", PROA_CONTEXT: "ops", PROA_ENDPOINTS: "a:1,b:1" };
  expect(withParentTarget({}, jobOf(agreeing))).toEqual(staging.flags);
});

test("a job gets the present endpoints of a context that its parent follows", () =>
  inTempDirectory(async (directory) => {
    const contexts = { ops: { endpoints: ["b:1", "c:1"] } };
    mkdirSync(join(directory, "proa"));
    writeFileSync(join(directory, "proa/contexts.json"), JSON.stringify({ version: 1, current: "ops", contexts }));
    const following = { ...staging, followsContext: true };
    const flags = { ...staging.flags, endpoints: undefined };
    const home = { XDG_CONFIG_HOME: directory };
    const jobs = [jobOf(home, following), jobOf({ ...home, PROA_ENDPOINTS: "a:1" }, { ...following, flags })];
    for (const job of jobs) {
      for (const own of [{}, { context: "ops" }]) expect(withParentTarget(own, job).endpoints).toEqual(["b:1", "c:1"]);
      expect(withParentTarget({ endpoints: ["c:1"] }, job)).toMatchObject({ endpoints: ["c:1"], space: "staging" });
    }
    expect(withParentTarget({}, jobOf(home)).endpoints).toEqual(["a:1"]);
  }));
