/** Which flags a job takes from the command that has started it. */
import { expect, test } from "bun:test";
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { connectionText } from "../../src/client/connection_file.ts";
import { contextsFile } from "../../src/client/contexts.ts";
import { checksumsOf, type Parent, withParentTarget } from "../../src/client/parent_command.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";

const flags = { context: "ops", endpoints: ["a:1"], ca: "/ca.crt", clusterId: "aaaaaa" };
const inherited = { ...flags, space: "staging" };

/** The variables of a job whose parent was started with `shell`. */
function jobOf(shell = {}, changes: Partial<Parent> = {}) {
  const connection = { context: "ops", usesConnectionVariable: false, endpoints: ["a:1"], space: "staging" };
  const parent = { flags, ...connection, contextsFile: contextsFile(shell), checksums: checksumsOf(shell), ...changes };
  return { ...shell, PROA_PARENT: JSON.stringify(parent) };
}

/** The variables of a home directory with `contexts`, of which the first is the current context. */
function homeWith(directory: string, contexts: object) {
  const home = { XDG_CONFIG_HOME: directory };
  const file = contextsFile(home) ?? "";
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, JSON.stringify({ version: 1, current: Object.keys(contexts)[0], contexts }));
  return home;
}

test("a job takes the flags of its parent, unless it has its own", () => {
  expect(withParentTarget({}, jobOf())).toEqual(inherited);
  expect(withParentTarget({ space: "own", endpoints: ["a:1"] }, jobOf())).toEqual({ ...flags, space: "own" });
  expect(withParentTarget({}, { ...jobOf(), PROA_SPACE: "own" }).space).toBeUndefined();
  expect(withParentTarget({}, jobOf(), false).space).toBeUndefined();
});

test("a context that a job names has the same meaning, whichever context its parent uses", () =>
  inTempDirectory(async (directory) => {
    const home = homeWith(directory, { prod: { endpoints: ["a:1"], space: "shop" }, plain: { endpoints: ["a:1"] } });
    for (const context of ["prod", "plain"])
      for (const typed of [{}, { context }]) {
        const job = jobOf(home, { context, flags: { ...typed, space: "staging", user: "ada" } });
        expect(withParentTarget({ context: "prod" }, job)).toEqual({ context: "prod" });
        expect(withParentTarget({}, { ...job, PROA_CONTEXT: "prod" })).toEqual({});
        expect(() => withParentTarget({ context: "plain" }, job)).toThrow("with another space");
      }
  }));

test("a job acts as the user of its parent, unless it has credentials of its own", () => {
  const job = jobOf({}, { flags: { ...flags, user: "ada", cert: "/ada.crt", key: "/ada.key" } });
  const files = { cert: "/ada.crt", key: "/ada.key" };
  expect(withParentTarget({}, job)).toEqual({ ...inherited, user: "ada", ...files });
  expect(withParentTarget({ cert: "/bob.crt" }, job)).toEqual({ ...inherited, cert: "/bob.crt" });
  expect(withParentTarget({}, { ...job, PROA_CERT: "/bob.crt" })).toEqual(inherited);
  for (const name of ["PROA_USER", "PROA_TOKEN"])
    expect(withParentTarget({}, { ...job, [name]: "bob" })).toEqual({ ...inherited, ...files });
  expect(withParentTarget({ context: "other" }, job)).toEqual({ context: "other" });
});

test("a job keeps its parent's context when the current context changes", () =>
  inTempDirectory(async (directory) => {
    const home = homeWith(directory, { other: { endpoints: ["b:1"] }, ops: { endpoints: ["a:1"] } });
    expect(withParentTarget({}, jobOf(home, { flags: {} })).context).toBe("ops");
  }));

test("a job that names another cluster takes nothing from its parent", () => {
  for (const own of [{ context: "other" }, { endpoints: ["a:1", "b:1"], space: "own" }])
    expect(withParentTarget(own, jobOf())).toEqual(own);
  for (const set of [{ PROA_CONTEXT: "other" }, { PROA_CONNECTION: "x" }, { PROA_ENDPOINTS: "b:1", PROA_SPACE: "own" }])
    expect(withParentTarget({}, { ...jobOf(), ...set })).toEqual({});
});

test("a job with a connection of its own does not leave the --space of its parent without naming a space", () =>
  inTempDirectory(async (directory) => {
    const contexts = { ops: { endpoints: ["a:1"] }, other: { endpoints: ["a:1"] } };
    const job = jobOf(homeWith(directory, contexts), { flags: { space: "staging" } });
    const connection = (space?: string) => connectionText({ name: "ci", endpoints: ["a:1"], space });
    for (const [own, set] of [
      [{ context: "other" }, {}],
      [{ endpoints: ["b:1"] }, {}],
      [{}, { PROA_CONTEXT: "other" }],
      [{}, { PROA_CONNECTION: connection() }],
      [{}, homeWith(join(directory, "service"), contexts)],
    ]) {
      expect(() => withParentTarget(own, { ...job, ...set })).toThrow("a connection of its own, with another space");
      expect(withParentTarget({ ...own, space: "own" }, { ...job, ...set }).space).toBe("own");
    }
    expect(withParentTarget({}, { ...job, PROA_CONNECTION: connection("staging") })).toEqual({});
    expect(() => withParentTarget({ endpoints: ["b:1"] }, jobOf())).toThrow("with another space");
  }));

test("a job with another home directory uses its own settings, if they lead to the cluster of its parent", () =>
  inTempDirectory(async (directory) => {
    const job = jobOf(homeWith(directory, { ops: { endpoints: ["a:1"] } }), { flags: {} });
    const inHome = (contexts: object) => ({ ...job, ...homeWith(join(directory, "service"), contexts) });
    expect(withParentTarget({}, inHome({ app: { endpoints: ["b:1", "a:1"] } }))).toEqual({});
    for (const PROA_ENDPOINTS of ["a:1", "b:1"])
      expect(withParentTarget({}, { ...inHome({}), PROA_ENDPOINTS })).toEqual({});
    for (const contexts of [{}, { ops: { endpoints: ["b:1"] } }])
      expect(() => withParentTarget({}, inHome(contexts))).toThrow(
        "uses --endpoints a:1, but the job has another home",
      );
    expect(withParentTarget({ context: "ops" }, inHome({ ops: { endpoints: ["b:1"] } }))).toEqual({ context: "ops" });
  }));

test("a job is refused if a flag of its parent has overridden a variable", () => {
  for (const name of ["PROA_SPACE", "PROA_CONTEXT", "PROA_ENDPOINTS", "PROA_CONNECTION"])
    expect(() => withParentTarget({}, jobOf({ [name]: "other" }))).toThrow(`${name} names another`);
  const agreeing = { PROA_SPACE: "staging", PROA_CONTEXT: "ops", PROA_ENDPOINTS: "a:1,b:1" };
  expect(withParentTarget({}, jobOf(agreeing))).toEqual(inherited);
});

test("a job gets the present endpoints of a context that its parent follows", () =>
  inTempDirectory(async (directory) => {
    const home = homeWith(directory, { ops: { endpoints: ["b:1", "c:1"] } });
    const withVariable = { followsContext: true, flags: { ...flags, endpoints: undefined } } as const;
    const jobs = [jobOf(home, { followsContext: true }), jobOf({ ...home, PROA_ENDPOINTS: "a:1" }, withVariable)];
    for (const job of jobs) {
      expect(withParentTarget({}, job).endpoints).toEqual(["b:1", "c:1"]);
      expect(withParentTarget({ endpoints: ["c:1"] }, job)).toMatchObject({ endpoints: ["c:1"], space: "staging" });
    }
    expect(withParentTarget({}, jobOf(home)).endpoints).toEqual(["a:1"]);
  }));
