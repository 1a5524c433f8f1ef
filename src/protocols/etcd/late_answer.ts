/**
 * HTTP/1.1 responses that can wait as long as a lock is held. They detect a disconnected client, which requires a
 * write.
 */
import { detach } from "../../net/http/failure_boundary.ts";
import { ServerResponse } from "../../net/http/response.ts";
import type { Clock } from "../../store/groups/mod.ts";

/** After this time the response starts without a result. Milliseconds. */
const patienceMs = 250;
/** The interval of the writes that detect a disconnected client. Milliseconds. */
const beatMs = 1000;

const headers = { "content-type": "application/json" };

/**
 * Responds with the JSON `text`. A late result is preceded by white space, which JSON ignores. A late error aborts the
 * connection, because the status was already sent. `leave` is called if the client disconnects first.
 */
export async function lateAnswer(
  text: Promise<string | Uint8Array>,
  clock: Clock,
  leave: () => void,
): Promise<ServerResponse> {
  if (await isSoon(text, clock)) return new ServerResponse(await text, { headers });
  const utf8 = new TextEncoder();
  let isOpen = true;
  let cancelBeat: () => void = () => undefined;
  /** Returns whether the client still waits for the response. */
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
          controller.enqueue(typeof json === "string" ? utf8.encode(json) : json);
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
