/** Random operations on nested deployed prefixes, against a model in which a key belongs to the innermost owner around it. */
import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { commandsWith } from "../cli/in_process.ts";
import { withSingleNode } from "../cluster/single_node.ts";

const prefixes = ["a/", "a/b/", "a/b/c/"];
const keys = prefixes.flatMap((prefix) => [`${prefix}x`, `${prefix}y`]);

type Values = Readonly<Record<string, string>>;

const prefix = fc.constantFrom(...prefixes);
const value = fc.constantFrom("1", "2", "3");
/** `depth` is the number of folders that the input has. With `keeps`, the input has the stored values where there are any. */
const input = {
  prefix,
  depth: fc.constantFrom(1, 1, 1, 2, 3),
  x: value,
  y: fc.option(value, { freq: 2 }),
  keeps: fc.boolean(),
};
const step = fc.oneof(
  {
    weight: 6,
    arbitrary: fc.record({
      kind: fc.constantFrom("apply", "apply", "apply", "pass", "fail", "import", "sync"),
      ...input,
    }),
  },
  {
    weight: 2,
    arbitrary: fc.record({
      kind: fc.constant("edit"),
      key: fc.constantFrom(...keys),
      value: fc.option(value, { freq: 2 }),
    }),
  },
  { weight: 2, arbitrary: fc.record({ kind: fc.constantFrom("revert", "revert", "remove", "undo"), prefix }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("compact") }) },
);

const commands = {
  apply: "kv apply -",
  pass: "kv apply - --check true",
  fail: "kv apply - --check false",
  import: "kv import -",
  sync: "kv import - --delete",
};

class Model {
  values: Values = {};
  readonly owners = new Set<string>();
  /** The keys that differ from their deployed values because of a write by hand. */
  readonly hotfixes = new Set<string>();
  /** By key: the value after the last apply or rollback of its owner, and the value after the last apply. */
  readonly deployed = new Map<string, readonly (string | undefined)[]>();
  /** The keys that a write by hand or a rollback may have left in the way of an apply. */
  readonly touched = new Set<string>();
  /** The own keys of each deployment, by its prefix and number. */
  readonly deployments = new Map<string, Values>();
  /** The keys that each deployment decided, whether they existed or not. */
  readonly scopes = new Map<string, readonly string[]>();

  /** By prefix: the undo of the apply that has made it an owner, while that apply is its last. */
  readonly undos = new Map<string, { readonly line: string; readonly deployed: Model["deployed"] }>();

  ownerOf(key: string): string | undefined {
    return prefixes.findLast((one) => key.startsWith(one) && this.owners.has(one));
  }

  /** The keys that an operation on `prefix` decides. */
  keysOf(prefix: string): readonly string[] {
    return keys.filter((key) => key.startsWith(prefix) && (this.ownerOf(key) ?? "").length <= prefix.length);
  }

  valuesOf(prefix: string): Values {
    return Object.fromEntries(
      this.keysOf(prefix).flatMap((key) => (key in this.values ? [[key, this.values[key]]] : [])),
    );
  }

  onEdit(key: string): void {
    this.touched.add(key);
    const isDeployed = (this.deployed.get(key) ?? [undefined]).includes(this.values[key]);
    if (isDeployed || this.ownerOf(key) === undefined) this.hotfixes.delete(key);
    else this.hotfixes.add(key);
  }

  onDeployed(prefix: string, { isRollback }: { readonly isRollback: boolean }): void {
    for (const key of this.keysOf(prefix)) {
      this.hotfixes.delete(key);
      this.deployed.set(key, [this.values[key], isRollback ? this.deployed.get(key)?.[1] : this.values[key]]);
      if (isRollback) this.touched.add(key);
    }
  }
}

/** Runs the steps under `root`, which keeps the runs apart. */
async function run({ client, proa }, root: string, steps): Promise<void> {
  const model = new Model();
  const read = async (): Promise<readonly string[]> => {
    const { items } = await client.range({ prefix: root });
    const old = model.values;
    model.values = Object.fromEntries(
      items.map((item) => [Buffer.from(item.key).toString().slice(root.length), item.text]),
    );
    return keys.filter((key) => old[key] !== model.values[key]);
  };
  /** Runs a command on a prefix, and checks what holds for all of them. */
  const guarded = async (prefix: string, line: string, stdin?: string) => {
    const isSafe = (key: string): boolean =>
      !model.hotfixes.has(key) && !(key in model.values && (model.ownerOf(key) ?? prefix) !== prefix);
    // An import without --delete writes as put does.
    const allowed = line.startsWith(`${commands.import} --from`) ? keys : model.keysOf(prefix).filter(isSafe);
    const revision = await client.revision();
    const output = await proa(`proa ${line} --prefix ${root}${prefix}`, stdin);
    if (!line.startsWith("kv import") && (await client.revision()) > revision) model.undos.delete(prefix);
    const changed = await read();
    expect(
      changed.filter((key) => !allowed.includes(key)),
      output,
    ).toEqual([]);
    const isDone = !/exit \d+$/.test(output);
    if (!isDone) expect(changed, output).toEqual([]);
    // Only a missing deployment, a refusal and a failed check may stop a command.
    if (!isDone) expect(output).toMatch(/exit [567]$/);
    return { output, changed, isDone };
  };
  for (const { kind, prefix, ...rest } of steps) {
    if (kind === "compact") await client.admin.compact();
    else if (kind === "edit") {
      await (rest.value === null ? client.delete(root + rest.key) : client.put(root + rest.key, rest.value));
      await read();
      model.onEdit(rest.key);
    } else if (kind === "remove") {
      await proa(`proa kv del --prefix ${root}${prefix} --ignore-missing`);
      const ended = [...model.owners].filter((one) => one.startsWith(prefix));
      const own = keys.filter((key) => ended.includes(model.ownerOf(key)));
      for (const one of ended) for (const set of [model.owners, model.undos]) set.delete(one);
      for (const key of await read()) model.onEdit(key);
      for (const key of own) {
        model.hotfixes.delete(key);
        model.deployed.delete(key);
      }
    } else if (kind === "undo") {
      const undo = model.undos.get(prefix);
      if (undo === undefined) continue;
      const revision = await client.revision();
      await proa(undo.line);
      await read();
      if ((await client.revision()) === revision) continue;
      model.undos.delete(prefix);
      for (const key of model.keysOf(prefix)) {
        model.hotfixes.delete(key);
        model.touched.add(key);
        model.deployed.set(key, [model.values[key], ...(undo.deployed.get(key) ?? []), ...model.deployed.get(key)]);
      }
    } else if (kind === "revert") {
      const { output, changed, isDone } = await guarded(prefix, "kv revert");
      if (!isDone) continue;
      const name = `${prefix} ${/deployment=(\d+)/.exec(output)[1]}`;
      const [wanted, scope] = [model.deployments.get(name), model.scopes.get(name)];
      // The keys that an inner prefix owned then stay as they are.
      expect(scope, output).toEqual(expect.arrayContaining([...changed]));
      const extra = Object.keys(model.valuesOf(prefix)).filter((key) => scope.includes(key) && !(key in wanted));
      expect(extra, output).toEqual([]);
      expect(model.values, output).toMatchObject(wanted);
      // A rollback without a key to write is not recorded.
      if (Object.keys(model.valuesOf(prefix)).length > 0 || !output.includes("deleted 0")) model.owners.add(prefix);
      model.onDeployed(prefix, { isRollback: true });
    } else {
      const names = keys.filter((key) => key.startsWith(prefix)).slice(0, 2 * rest.depth);
      const entries = names.map((key) => [key, (rest.keeps ? model.values[key] : null) ?? rest[key.at(-1)]]);
      const wanted = Object.fromEntries(entries.filter(([, text]) => text !== null));
      const lines = Object.entries(wanted).map(
        ([key, text]) => `${JSON.stringify({ key: key.slice(prefix.length), value: text })}\n`,
      );
      const own = model.keysOf(prefix);
      const isOwn = Object.keys(wanted).every((key) => own.includes(key));
      const isClear = isOwn && model.owners.has(prefix) && own.every((key) => !model.touched.has(key));
      const { output, changed, isDone } = await guarded(prefix, `${commands[kind]} --from proa`, lines.join(""));
      if (isClear && kind !== "fail") expect(isDone, output).toBe(true);
      if (!isDone) continue;
      if (kind !== "import")
        expect(
          Object.keys(model.valuesOf(prefix)).filter((key) => !(key in wanted)),
          output,
        ).toEqual([]);
      expect(model.values, output).toMatchObject(wanted);
      if (kind === "import" || kind === "sync") {
        for (const key of changed) model.onEdit(key);
        continue;
      }
      expect(isOwn, output).toBe(true);
      const line = /^undo: (.*)$/m.exec(output)?.[1];
      if (!model.owners.has(prefix) && line) model.undos.set(prefix, { line, deployed: new Map(model.deployed) });
      model.owners.add(prefix);
      const current = (await client.deployments(root + prefix)).find(
        (one) => one.prefix === root + prefix && one.status === "current",
      );
      model.deployments.getOrInsert(`${prefix} ${current.number}`, wanted);
      model.scopes.getOrInsert(`${prefix} ${current.number}`, model.keysOf(prefix));
      model.onDeployed(prefix, { isRollback: false });
    }
  }
}

test("no operation on a prefix changes a key of another prefix, or takes back a hotfix", () =>
  withSingleNode(async ({ client, endpoint }) => {
    const proa = commandsWith({ env: { PROA_ENDPOINTS: endpoint } });
    let count = 0;
    const steps = fc.array(step, { minLength: 10, maxLength: 25, size: "max" });
    // Without these deployments, few runs would have nested owners.
    const first = (prefix: string) => ({ kind: "apply", prefix, depth: 1, x: "1", y: "1", keeps: false });
    const property = fc.asyncProperty(fc.shuffledSubarray(prefixes, { minLength: 2 }), steps, (deployed, list) =>
      run({ client, proa }, `run${count++}/`, [...deployed.map(first), ...list]),
    );
    const merge = (x: string) => [
      { kind: "remove", prefix: "a/b/" },
      { ...first("a/"), depth: 2, x },
      { kind: "revert", prefix: "a/" },
    ];
    const moveAndUndo = (between: readonly object[]) => [
      { ...first("a/"), depth: 2, y: null },
      { ...first("a/b/"), kind: "pass" },
      ...between,
      { kind: "undo", prefix: "a/b/" },
      { ...first("a/"), x: "3" },
    ];
    await fc.assert(property, {
      examples: [
        ...["1", "2"].map((x) => [["a/b/", "a/"], merge(x)]),
        ...[[], [{ ...first("a/"), x: "2" }]].map((between) => [[], moveAndUndo(between)]),
      ],
      seed: 1,
      numRuns: 25,
      plugins: [fc.unbiased()],
    });
  }));

test("an apply without changes takes its keys from the outer prefix, or is refused", () =>
  withSingleNode(async ({ client, endpoint }) => {
    const proa = commandsWith({ env: { PROA_ENDPOINTS: endpoint } });
    const apply = (prefix: string, input: string, options = "") =>
      proa(`proa kv apply - --from env --prefix ${prefix} ${options}`.trim(), input);
    for (const [at, options] of ["", "--no-adopt", "--no-adopt --check true"].entries()) {
      const [outer, inner] = [`app${at}/`, `app${at}/db/`];
      // The second round follows the delete of the inner prefix.
      for (let round = 0; round < 2; round++) {
        await client.prefix(outer).apply({ v: "1", "db/fixed": "1", "db/host": "1" });
        if (options !== "") await client.put(`${inner}fixed`, "2");
        await apply(inner, `fixed=${options === "" ? 1 : 2}\nhost=1\n`, options);
        expect((await client.prefix(outer).apply({ v: "2" })).deleted, options).toEqual([]);
        if (options !== "") expect(await apply(inner, "fixed=1\nhost=1\n")).toContain("hotfix");
        await proa(`proa kv del --prefix ${inner}`);
      }
    }
    await client.apply("web/", { v: 1 });
    await client.put("web/db/host", "1");
    for (const options of ["--no-adopt", "--no-adopt --check true"])
      expect(await apply("web/db/", "host=1\n", options)).toContain("apply without --no-adopt");
  }));
