/** Permissions to attach keys to a lease, renew it and revoke it, in `default` and in another space. */
import { expect, test } from "bun:test";
import { writeLease, writeOnce, writeTxn } from "../../src/wire/mod.ts";
import { allow, type Encode, encoded, groups, PolicyCluster, put, rules } from "./policy_cluster.ts";

const lease = 2 ** 40;
const grant =
  (id: number): Encode =>
  (writer) =>
    writeLease(writer, { kind: "grant", id, ttlMs: 600_000 });
const renew =
  (id: number): Encode =>
  (writer) =>
    writeLease(writer, { kind: "renew", id });
const revoke =
  (id: number): Encode =>
  (writer) =>
    writeLease(writer, { kind: "revoke", id });
const once =
  (...commands: Encode[]): Encode =>
  (writer) =>
    writeOnce(writer, { born: 1, session: "s", seq: 1, commands: encoded(...commands) });
const txn =
  (then: Encode[], otherwise: Encode[]): Encode =>
  (writer) =>
    writeTxn(writer, { compare: [], then: encoded(...then), else: encoded(...otherwise) });

/** The requests that hold both commands in this order, side by side or in the branches of transactions. */
function requestsWith(first: Encode, second: Encode): Encode[][] {
  const forms = (command: Encode) => [command, txn([command], []), txn([], [command])];
  const requests = [
    ...forms(first).flatMap((one) => forms(second).map((other) => [one, other])),
    ...[txn([first], [second]), txn([first, second], []), txn([], [first, second])].map((command) => [command]),
  ];
  return [
    ...requests,
    ...requests.map((commands) => [once(...commands)]),
    [first, once(second)],
    [once(first), second],
  ];
}

for (const [space, group] of Object.entries(groups)) {
  const start = () => {
    const cluster = new PolicyCluster();
    const write = (user: string, ...commands: Encode[]) => cluster.endOf(cluster.writeAs(user, group, ...commands));
    return { cluster, write };
  };

  test(`a user cannot attach a key to a lease that holds another user's keys in ${space}`, async () => {
    const { write } = start();
    expect(await write("ada", grant(lease), put("ada/lock", { lease }))).toBe("ok,ok");
    const capture = put("bob/x", { lease });
    expect(await write("bob", capture)).toBe("FORBIDDEN");
    expect(await write("bob", renew(lease), revoke(lease))).toBe("forbidden,forbidden");
    expect(await write("ada", put("ada/more", { lease }), renew(lease), revoke(lease))).toBe("ok,ok,ok");
    expect(await write("bob", capture)).toBe("leaseNotFound");
  });

  test(`no permitted command hides a key that the same request attaches to a foreign lease in ${space}`, async () => {
    const { cluster, write } = start();
    await write("root", grant(lease), put("ada/a", { lease }), put("bob/a", { lease }), grant(7));
    const capture = put("bob/x", { lease });
    const permitted = [put("bob/b"), put("bob/b", { lease: 7 }), put("bob/a", { lease })];
    for (const command of permitted) {
      const requests = [...requestsWith(command, capture), ...requestsWith(capture, command)];
      const submitted = requests.map((commands) => cluster.writeAs("bob", group, ...commands));
      for (const [at, request] of submitted.entries())
        expect([at, await cluster.endOf(request)]).toEqual([at, "FORBIDDEN"]);
      expect(await write("bob", command)).toBe("ok");
    }
  });

  test(`a renewal needs one writable key of a lease, and other commands need all keys, in ${space}`, async () => {
    const { cluster, write } = start();
    await cluster.endOf(cluster.writeAs("root", 0, rules(...allow("bob", "dan/"))));
    const owners = ["ada", "bob", "cy", "dan", "eve"];
    const isWritable = (owner: string): boolean => owner === "bob" || owner === "dan";
    const leases = Array.from({ length: 2 ** owners.length }, (_, bits) => ({
      id: lease + bits,
      held: owners.filter((_owner, at) => bits & (1 << at)),
    }));
    const setup = leases.flatMap(({ id, held }) => [
      grant(id),
      ...held.map((owner) => put(`${owner}/${id}`, { lease: id })),
    ]);
    await write("root", ...setup);
    for (const [commandOf, isAllowed, denial] of [
      [renew, (held: string[]) => held.length === 0 || held.some(isWritable), "forbidden"],
      [(id: number) => put(`bob/0${id}`, { lease: id }), (held: string[]) => held.every(isWritable), "FORBIDDEN"],
      [revoke, (held: string[]) => held.every(isWritable), "forbidden"],
    ] as const) {
      const submitted = leases.map(({ id, held }) => ({ held, request: cluster.writeAs("bob", group, commandOf(id)) }));
      for (const { held, request } of submitted)
        expect([held, await cluster.endOf(request)]).toEqual([held, isAllowed(held) ? "ok" : denial]);
    }
  });

  test(`a user cannot attach to a lease while another user's first key is in flight in ${space}`, async () => {
    const { cluster, write } = start();
    await write("ada", grant(lease));
    // The store gives the lease of this put the next number.
    for (const [id, first] of [
      [lease, put("ada/a", { lease })],
      [2, put("ada/b", { ttlMs: 60_000 })],
    ] as const) {
      const own = cluster.writeAs("ada", group, first);
      const capture = cluster.writeAs("bob", group, put("bob/x", { lease: id }));
      expect([await cluster.endOf(own), await cluster.endOf(capture)]).toEqual(["ok", "FORBIDDEN"]);
    }
  });

  test(`a user cannot revoke a lease while another user's key is in flight in ${space}`, async () => {
    const { cluster, write } = start();
    await write("ada", grant(lease));
    cluster.writeAs("ada", group, put("ada/a", { lease }));
    expect(await write("bob", revoke(lease))).toBe("forbidden");
    for (const [id, users] of [
      [lease + 1, ["root"]],
      [lease + 2, ["bob", "root"]],
    ] as const) {
      await write("bob", grant(id));
      for (const user of users) cluster.writeAs(user, group, put(`${user}/${id}`, { lease: id }));
      expect([users, await write("bob", revoke(id))]).toEqual([users, "forbidden"]);
    }
  });

  test(`a user of a shared lease can renew it and rewrite its own key, but not revoke it, in ${space}`, async () => {
    const { write } = start();
    await write(
      "root",
      grant(lease),
      put("ada/a", { lease }),
      put("bob/a", { lease }),
      grant(7),
      put("bob/b", { lease: 7 }),
    );
    expect(await write("bob", put("bob/a", { lease }), renew(lease))).toBe("ok,ok");
    expect(await write("bob", once(revoke(lease), revoke(7), put("bob/c")))).toBe("forbidden,ok,ok");
  });

  test(`the log entry of a renewal does not grow with the user's permissions in ${space}`, async () => {
    const { cluster, write } = start();
    await write("ada", grant(lease), put("ada/a", { lease }));
    const entryBytes = async (user: string): Promise<number> => {
      await write(user, renew(lease));
      const { log } = cluster.leader(group).inspect(group);
      return log.entries({ from: log.lastIndex, to: log.lastIndex, bytesMax: Infinity })[0]?.payload.length ?? NaN;
    };
    const before = [await entryBytes("ada"), await entryBytes("bob")];
    const more = ["ada", "bob"].flatMap((user) =>
      Array.from({ length: 200 }, (_, at) => allow(user, `${user}-${at}/`)).flat(),
    );
    await cluster.endOf(cluster.writeAs("root", 0, rules(...more)));
    cluster.advance(100);
    expect([await entryBytes("ada"), await entryBytes("bob")]).toEqual(before);
    expect(Math.max(...before)).toBeLessThan(64);
  });
}
