/**
 * HTTP/1.1 responses that can wait as long as a lock is held. They detect a disconnected client, which requires a
 * write.
 */
import { detach } from "../../net/http/failure_boundary.ts";
import { ServerResponse } from "../../net/http/response.ts";
import type { Clock } from "../../store/groups/mod.ts";

/** After this time the response starts without a result. Milliseconds. */
const headerDelayMs = 250;
/** The interval of the writes that detect a disconnected client. Milliseconds. */
const keepAliveMs = 1000;

const headers = { "content-type": "application/json" };

/**
 * Responds with the JSON `text`. A late result is preceded by white space, which JSON ignores. A late error aborts the
 * connection, because the status was already sent. `onDisconnect` is called if the client disconnects first.
 */
export async function longPollResponse(
  text: Promise<string | Uint8Array>,
  clock: Clock,
  onDisconnect: () => void,
): Promise<ServerResponse> {
  if (await settlesEarly(text, clock)) return new ServerResponse(await text, { headers });
  const utf8 = new TextEncoder();
  let isOpen = true;
  let cancelKeepAlive: () => void = () => undefined;
  /** Returns whether the client still waits for the response. */
  const end = (): boolean => {
    const wasOpen = isOpen;
    isOpen = false;
    cancelKeepAlive();
    return wasOpen;
  };
  const body = new ReadableStream<Uint8Array>({
    start(controller) {
      const sendKeepAlive = (): void => {
        controller.enqueue(utf8.encode(" "));
        cancelKeepAlive = clock.at(clock.now() + keepAliveMs, sendKeepAlive);
      };
      sendKeepAlive();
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
      if (end()) onDisconnect();
    },
  });
  return new ServerResponse(body, { headers: { ...headers, "transfer-encoding": "chunked" } });
}

function settlesEarly(result: Promise<unknown>, clock: Clock): Promise<boolean> {
  return new Promise((resolve) => {
    const cancel = clock.at(clock.now() + headerDelayMs, () => resolve(false));
    const settled = (): void => {
      cancel();
      resolve(true);
    };
    result.then(settled, settled);
  });
}
