/** How long the owner of a lease can rely on it: counted from when the newest confirmed renewal was sent. */
import { expect, test } from "bun:test";
import { LeaseValidity } from "../../src/client/leases/validity.ts";

function timesOf({ renewAt, lostAt, expiresAt }: LeaseValidity): readonly number[] {
  return [renewAt, lostAt, expiresAt];
}

test("a lease is renewed at a third of its TTL, lost at 70% and no longer used at 90%", () => {
  const validity = new LeaseValidity({ ttlMs: 6000, sentAt: 100 });
  expect(timesOf(validity)).toEqual([2100, 4300, 5500]);
  validity.confirm(2200);
  expect(timesOf(validity)).toEqual([4200, 6400, 7600]);
});

test("a late confirmation of an earlier renewal does not shorten the validity", () => {
  const validity = new LeaseValidity({ ttlMs: 6000, sentAt: 0 });
  validity.confirm(3000);
  validity.confirm(2000); // was overtaken
  expect(validity.lostAt).toBe(7200);
});
