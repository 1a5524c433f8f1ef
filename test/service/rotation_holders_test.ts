/** When a rotation without a deadline ends the old CA. */
import { expect, test } from "bun:test";
import { initializeCluster } from "../../src/server/managed/initialize.ts";
import { ownCaller } from "../../src/service/access/access.ts";
import { storeChange } from "../../src/service/access/certificate_records.ts";
import { listCertificates } from "../../src/service/access/certificates.ts";
import { changeRules, digestOfPassword } from "../../src/service/access/users.ts";
import { changeRecords } from "../../src/service/cluster/records.ts";
import { adoptionChanges, mayLeaveOut } from "../../src/service/join/ca_adoption.ts";
import { finishRotation, readCa, rotateCa } from "../../src/service/join/ca_rotation.ts";
import { requireAuthority, rotationIn } from "../../src/service/join/join_records.ts";
import { SimCryptography } from "../../src/sim/whole/certificates/cryptography.ts";
import { withSingleNode } from "../cluster/single_node.ts";

const dayMs = 86_400_000;
const start = 1000 * dayMs;
const inAYear = start + 365 * dayMs;

function withRotation(body): Promise<void> {
  return withSingleNode(async ({ node, service: { context } }) => {
    const time = { now: start };
    const cryptography = new SimCryptography(() => time.now);
    const platform = { ...context.platform, wallTime: () => time.now, cryptography };
    const call = { context: { ...context, platform }, caller: ownCaller, deadline: context.clock.now() + 60_000 };
    const ca = await cryptography.newAuthority("test");
    await initializeCluster(node, ca, null, platform);
    const old = cryptography.keyIdOf(ca.cert);
    const replace = cryptography.fingerprintOf(ca.cert);
    const list = (fields = {}): Promise<boolean> =>
      changeRecords(call, [
        storeChange({ serial: "0A", issuer: "test", name: "root", ca: old, expiresAt: inAYear, ...fields }),
      ]);
    /** Also confirms the adoption by the only member. Returns the key id of the new CA. */
    const rotate = async (terms = {}): Promise<string> => {
      await rotateCa(call, { replace, ...terms });
      await changeRecords(call, adoptionChanges(node, true));
      return cryptography.keyIdOf(requireAuthority(node.records).cert);
    };
    const hasEndedAfter = async (ms: number): Promise<boolean> => {
      await finishRotation(call);
      time.now += ms;
      await finishRotation(call);
      return rotationIn(node.records) === null;
    };
    const holders = async () => (await readCa(call)).held_by.map(({ serial, machine }) => machine ?? serial);
    await body({ node, time, call, old, replace, list, rotate, hasEndedAfter, holders });
  });
}

const on = (name: string, ca: string, expiresAt = inAYear) => ({ name, ca, expiresAt });

test("a certificate that no machine has presented holds up the old CA until it expires, and raises no alert", () =>
  withRotation(async ({ call, replace, list, rotate, hasEndedAfter, holders }) => {
    await list();
    await rotate();
    expect([await hasEndedAfter(300 * dayMs), await holders()]).toEqual([false, ["0A"]]);
    expect((await listCertificates(call)).expiring).toEqual([]);
    expect((await readCa(call)).previous).toMatchObject({ ends_at: new Date(inAYear).toISOString() });
    expect(await hasEndedAfter(66 * dayMs)).toBe(true);
    expect((await readCa(call)).ended.fingerprint).toBe(replace);
  }));

test.each([
  ["a revoked certificate", { revokedAt: start }],
  ["an expired certificate", { expiresAt: start - 1 }],
  ["a certificate of a removed user", { name: "nobody" }],
  ["a host's own certificate", { host: { node: 1, clusterId: "", keyId: "" } }],
])("%s does not hold up the old CA", (_, fields) =>
  withRotation(async ({ list, rotate, hasEndedAfter }) => {
    await list();
    await list({ serial: "0A", ...fields });
    await rotate();
    expect(await hasEndedAfter(0)).toBe(true);
  }),
);

test("the old CA ends a few seconds after the last machine has presented a new certificate", () =>
  withRotation(async ({ old, list, rotate, hasEndedAfter, holders }) => {
    const next = await rotate();
    await list({ ca: next, machines: [on("a", next), on("b", old), on("gone", old, start + dayMs)] });
    expect(await holders()).toEqual(["b", "gone"]);
    expect([await hasEndedAfter(2 * dayMs), await holders()]).toEqual([false, ["b"]]);
    await list({ ca: next, machines: [on("a", next), on("b", next)] });
    expect(await hasEndedAfter(4000)).toBe(false);
    await list({ ca: next, machines: [on("a", next), on("late", old)] });
    expect(await hasEndedAfter(dayMs)).toBe(false);
    await list({ ca: next, machines: [on("a", next), on("late", next)] });
    expect([await hasEndedAfter(4000), await hasEndedAfter(1000)]).toEqual([false, true]);
  }));

test("a holder has the serial number of the list, and is renewable only if its key is recorded", () =>
  withRotation(async ({ call, old, list, rotate }) => {
    await list();
    await list({ serial: "0B".repeat(16), keyId: "k", lifetimeMs: dayMs, renewedAt: start, machines: [on("a", old)] });
    await rotate();
    const [first, second] = (await listCertificates(call)).certificates;
    expect((await readCa(call)).held_by).toMatchObject([
      { serial: first.serial, renewable: false },
      { serial: second.serial, renewable: true },
    ]);
  }));

test("a copy of a host's certificate, and a renewal that was never presented, hold up the old CA", () =>
  withRotation(async ({ old, list, rotate, holders }) => {
    await list({ host: { node: 1, clusterId: "", keyId: "" }, machines: [on("laptop", old)] });
    await list({ serial: "0B", machines: [on("a", old, start - 1)] });
    await rotate();
    expect(await holders()).toEqual(["laptop", "0B"]);
  }));

test("the entry that ends the old CA loses against a holder in flight", () =>
  withRotation(async ({ node, time, call, old, list, rotate, hasEndedAfter }) => {
    const next = await rotate();
    await list({ ca: next, machines: [on("a", next)] });
    await finishRotation(call);
    time.now += dayMs;
    await Promise.all([list({ serial: "0B", machines: [on("b", old)] }), finishRotation(call)]);
    expect(rotationIn(node.records)).not.toBeNull();
    expect(await hasEndedAfter(dayMs)).toBe(false);
  }));

test("an overlap is a deadline for a holder, and lasts without a holder", () =>
  withRotation(async ({ list, rotate, hasEndedAfter }) => {
    await rotate();
    await rotate({ overlap_ms: 2 * dayMs });
    expect(await hasEndedAfter(dayMs)).toBe(false);
    await list();
    await rotate(); // keeps the deadline
    expect([await hasEndedAfter(dayMs - 1), await hasEndedAfter(1)]).toEqual([false, true]);
  }));

test("a request without an overlap ends an overlap that no listed client needs", () =>
  withRotation(async ({ rotate, hasEndedAfter }) => {
    await rotate({ overlap_ms: 2 * dayMs });
    await rotate();
    expect(await hasEndedAfter(0)).toBe(true);
  }));

test("a request without an overlap neither starts a rotation nor ends an overlap if a user has a password", () =>
  withRotation(async ({ call, node, rotate, hasEndedAfter }) => {
    await changeRules(call, [{ kind: "setPassword", name: "root", secret: await digestOfPassword("secret") }]);
    await expect(rotate()).rejects.toThrow("cannot wait for clients that use the password of root");
    expect(rotationIn(node.records)).toBeNull();
    await rotate({ overlap_ms: 2 * dayMs });
    await rotate();
    expect([await hasEndedAfter(dayMs), await hasEndedAfter(dayMs + 1)]).toEqual([false, true]);
  }));

test("a request that only adds force leaves a deadline unchanged", () =>
  withRotation(async ({ node, rotate, hasEndedAfter }) => {
    await rotate({ overlap_ms: 2 * dayMs });
    await rotate({ force: true });
    expect(rotationIn(node.records)).toEqual({ endsAt: start + 2 * dayMs, isForced: true });
    expect([await hasEndedAfter(2 * dayMs - 1), await hasEndedAfter(1)]).toEqual([false, true]);
  }));

test("a forced rotation leaves a member out only once no client holds it up", () =>
  withRotation(async ({ time, call, list, rotate, hasEndedAfter }) => {
    await list();
    await rotate({ force: true });
    await rotate(); // stays forced
    expect([await hasEndedAfter(dayMs), mayLeaveOut(call.context, [2])]).toEqual([false, false]);
    await list({ revokedAt: start });
    await changeRecords(call, adoptionChanges(call.context.node, false));
    expect([await hasEndedAfter(0), mayLeaveOut(call.context, [2])]).toEqual([false, false]);
    time.now += 2000;
    expect(mayLeaveOut(call.context, [2])).toBe(true);
  }));
