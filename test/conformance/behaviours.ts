/** The behaviours that every protocol must show, each stated once with its result, audit lines and request counts. */
import { expect } from "bun:test";
import type { Client } from "./client.ts";
import { quotaBytes } from "./administration.ts";
import type { Setup } from "./matrix.ts";

export interface Scene {
  /** May read and write `app/`. */
  readonly ada: Client;
  readonly root: Client;
  /** Has no credentials. */
  readonly anonymous: Client;
  /** Unused names: a key under `app/`, and one outside. */
  readonly key: string;
  readonly secret: string;
}

export interface Behaviour {
  readonly title: string;
  readonly only?: (setup: Setup) => boolean;
  /** The audit lines of the node that the clients called, as `user event outcome`, in any order. */
  readonly audit: readonly string[];
  /** How many requests the node counts, and how many of them as failed. Some protocols report a denial in a result. */
  readonly requests: { readonly total: number; readonly failed?: number };
  readonly run: (scene: Scene) => Promise<void>;
}

const withUsers = ({ identity }: Setup): boolean => identity !== "no users";
const times = (count: number, line: string): string[] => Array.from({ length: count }, () => line);
const outcomes = (calls: readonly Promise<unknown>[]): Promise<string[]> =>
  Promise.all(
    calls.map((call) =>
      call.then(
        () => "ok",
        (error: unknown) => (error as Error).message,
      ),
    ),
  );

export const behaviours: readonly Behaviour[] = [
  {
    title: "a stale read works as the first call with fresh credentials",
    audit: [],
    requests: { total: 1 },
    run: async ({ ada, key }) => expect(await ada.get(key, "stale")).toBeNull(),
  },
  {
    title: "a key is put, read, listed, watched and deleted",
    audit: times(2, "ada write ok"),
    requests: { total: 5, failed: 0 },
    async run({ ada, key }) {
      await ada.put(key, "value");
      expect(await ada.get(key)).toBe("value");
      expect(await ada.list(key, `${key}z`)).toEqual([key]);
      expect(await ada.watch(key, 2)).toBe("value");
      expect(await ada.delete(key)).toBe(1);
    },
  },
  {
    title: "exactly one of two competing transactions succeeds",
    audit: ["ada write ok", "ada write preconditionFailed"],
    requests: { total: 2, failed: 0 },
    async run({ ada, key }) {
      expect((await Promise.all([ada.putUnless(key, key), ada.putUnless(key, key)])).filter(Boolean).length).toBe(1);
    },
  },
  {
    title: "revoking a lease deletes its key",
    audit: times(3, "ada write ok"),
    requests: { total: 4, failed: 0 },
    async run({ ada, key }) {
      const lease = await ada.grant();
      await ada.put(key, "value", lease);
      await ada.revoke(lease);
      expect(await ada.list(key, `${key}z`)).toEqual([]);
    },
  },
  {
    title: "root adds a role, but not one with an invalid name",
    audit: ["root users ok"],
    requests: { total: 2, failed: 1 },
    async run({ root, secret }) {
      expect(await outcomes([root.addRole(secret), root.addRole("x".repeat(129))])).toEqual(["ok", "invalid"]);
    },
  },
  {
    title: "a write over the quota fails alone",
    only: ({ space }) => space === "team",
    audit: ["ada write failed", ...times(2, "ada write ok")],
    requests: { total: 3, failed: 1 },
    async run({ ada, key }) {
      expect(await outcomes([1, quotaBytes, 1].map((bytes, at) => ada.put(`${key}${at}`, "x".repeat(bytes))))).toEqual([
        "ok",
        "quota",
        "ok",
      ]);
    },
  },
  {
    title: "a denied call fails alone",
    only: withUsers,
    audit: [...times(2, "ada refused"), ...times(4, "ada write ok")],
    requests: { total: 10, failed: 2 },
    async run({ ada, key, secret }) {
      const keys = [key, key, secret, key, key];
      const expected = ["ok", "ok", "denied", "ok", "ok"];
      expect(await outcomes(keys.map((one) => ada.put(one, "value")))).toEqual(expected);
      expect(await outcomes(keys.map((one) => ada.get(one)))).toEqual(expected);
    },
  },
  {
    title: "ranges, comparisons, deletes and administration need their permission",
    only: withUsers,
    audit: times(5, "ada refused"),
    requests: { total: 6, failed: 5 },
    async run({ ada, key, secret }) {
      const calls = [
        ada.list(key, secret),
        ada.putUnless(secret, key),
        ada.delete(secret),
        ada.get(secret, "stale"),
        ada.addRole(secret),
      ];
      expect(await outcomes(calls)).toEqual(times(5, "denied"));
      expect(await ada.list(key, `${key}z`)).toEqual([]);
    },
  },
  {
    title: "a watch needs read permission",
    only: withUsers,
    audit: ["ada refused"],
    requests: { total: 1 },
    run: async ({ ada, secret }) => expect(await outcomes([ada.watch(secret, 2)])).toEqual(["denied"]),
  },
  {
    title: "a lease with a foreign key cannot be revoked",
    only: withUsers,
    audit: ["ada refused", "ada write forbidden", ...times(2, "root write ok")],
    requests: { total: 4 },
    async run({ ada, root, secret }) {
      const lease = await root.grant();
      await root.put(secret, "value", lease);
      expect(await outcomes([ada.revoke(lease)])).toEqual(["denied"]);
      expect(await root.get(secret)).toBe("value");
    },
  },
  {
    title: "a client without credentials is rejected",
    only: withUsers,
    audit: [], // anonymous denials are summarized once a minute
    requests: { total: 3, failed: 3 },
    async run({ anonymous, key }) {
      expect(await outcomes([anonymous.put(key, "value"), anonymous.get(key), anonymous.grant()])).toEqual(
        times(3, "unauthenticated"),
      );
    },
  },
];
