/** Answers over HTTP/1.1 that may take as long as a lock is held: they notice when their client is gone, which only what is written shows. */
import { detach } from "../../net/http/failure_boundary.ts";
import { ServerResponse } from "../../net/http/response.ts";
import type { Clock } from "../../node/mod.ts";

/** After so long an answer begins without a word. Milliseconds. */
const patienceMs = 250;
/** How often it shows whether its client is still there. Milliseconds. */
const beatMs = 1000;

const headers = { "content-type": "application/json" };

/**
 * The answer with the JSON `text`. Where that comes late there are blanks before it, which mean nothing in JSON, and an error can have no
 * status any more: it breaks the connection off. `leave` is called where the client is gone before that.
 */
export async function lateAnswer(text: Promise<string>, clock: Clock, leave: () => void): Promise<ServerResponse> {
  if (await isSoon(text, clock)) return new ServerResponse(await text, { headers });
  const utf8 = new TextEncoder();
  let isOpen = true;
  let cancelBeat: () => void = () => undefined;
  /** Returns whether the client is still to be answered. */
  const end = (): boolean => {
    const wasOpen = isOpen;
    isOpen = false;
    cancelBeat();
    return wasOpen;
  };
  const body = new ReadableStream<Uint8Array>({
    start(controller) {
      const beat = (): void => {
        controller.enqueue(utf8.encode(" "));
        cancelBeat = clock.at(clock.now() + beatMs, beat);
      };
      beat();
      const sent = text.then(
        (json) => {
          if (!end()) return;
          controller.enqueue(utf8.encode(json));
          controller.close();
        },
        (error: unknown) => {
          if (end()) controller.error(error);
        },
      );
      detach(sent);
    },
    cancel() {
      if (end()) leave();
    },
  });
  return new ServerResponse(body, { headers: { ...headers, "transfer-encoding": "chunked" } });
}

function isSoon(answer: Promise<unknown>, clock: Clock): Promise<boolean> {
  return new Promise((resolve) => {
    const cancel = clock.at(clock.now() + patienceMs, () => resolve(false));
    const settled = (): void => {
      cancel();
      resolve(true);
    };
    answer.then(settled, settled);
  });
}
