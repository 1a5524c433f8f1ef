/** The send queue of a lane: overload and the expiry of frames. */
import { expect, test } from "bun:test";
import { FrameQueue } from "../../src/transport/udp/frame_queue.ts";

/** A lane whose frames live for 100 ms, in datagrams of 100 bytes. */
function shortLived(onGone: (isGivenUp: boolean) => void): FrameQueue {
  return new FrameQueue({
    isOrdered: true,
    ttlMs: 100,
    bodyBytesMax: 100,
    openBytesMax: 1_000_000,
    frameKeepingBytes: 0,
    onReleased: (_bytes, isGivenUp) => {
      onGone(isGivenUp);
    },
  });
}

test("an overloaded lane still delivers complete frames", () => {
  let arrived = 0;
  let givenUp = 0;
  const lane = shortLived((isGivenUp) => {
    if (isGivenUp) givenUp++;
    else arrived++;
  });
  const frame = new Uint8Array(1800);
  const pieces = lanePieces(frame);
  for (let now = 0; now < 5000; now++) {
    if (now % 15 === 0) lane.post(frame, now);
    const piece = lane.peek(now); // one leaves in each millisecond, and is acknowledged at once
    if (piece === null) continue;
    lane.shift(piece);
    lane.onAcked(piece, now);
  }
  expect(pieces).toBeGreaterThan(15);
  expect(givenUp > 0).toBe(true);
  expect(arrived).toBeGreaterThan(4000 / pieces);
});

test("a frame does not expire while its fragments keep arriving", () => {
  const ends: boolean[] = [];
  const lane = shortLived((isGivenUp) => ends.push(isGivenUp));
  lane.post(new Uint8Array(1800), 0);
  for (let now = 0; ends.length === 0 && now < 5000; now += 90) {
    const piece = lane.peek(now);
    if (piece === null) break;
    lane.shift(piece);
    lane.onAcked(piece, now);
  }
  expect(ends).toEqual([false]);
});

test("a frame expires when its fragments stop arriving", () => {
  const ends: boolean[] = [];
  const lane = shortLived((isGivenUp) => ends.push(isGivenUp));
  lane.post(new Uint8Array(1800), 0);
  for (const now of [0, 60]) {
    const piece = lane.peek(now);
    if (piece === null) throw new Error("it has more pieces");
    lane.shift(piece);
    lane.onAcked(piece, now);
  }
  expect(lane.peek(159)).not.toBe(null);
  expect(lane.peek(160)).toBe(null);
  expect(ends).toEqual([true]);
});

test("clearing a lane also drops frames that are awaiting retransmission", () => {
  const ends: boolean[] = [];
  const lane = shortLived((isGivenUp) => ends.push(isGivenUp));
  const piece = lane.sendNow(new Uint8Array(20), 0);
  lane.retransmit(piece);
  lane.clear();
  expect(ends).toEqual([true]);
});

/** How many datagrams a frame takes here. */
function lanePieces(frame: Uint8Array): number {
  let count = 0;
  const lane = shortLived(() => undefined);
  lane.post(frame, 0);
  for (let piece = lane.peek(0); piece !== null; piece = lane.peek(0)) {
    lane.shift(piece);
    count++;
  }
  return count;
}
