/** Delays and drops the responses to the page's writes. The requests reach the node unchanged. */
import type { Page, Route } from "./browser.ts";

const isWrite = (route: Route): boolean =>
  route.request().method() !== "GET" && !/\/batch|"plan":true/.test(route.request().url() + route.request().postData());

/** Passes the next write to `handle`. Resolves once the page's requests are intercepted. */
async function onNextWrite(page: Page, handle: (route: Route) => Promise<void>): Promise<void> {
  let isHandled = false;
  await page.route(/\/v1\/(?!nodes|events|history)/, (route) => {
    if (isHandled || !isWrite(route)) return route.fallback();
    isHandled = true;
    return handle(route);
  });
}

async function sendUnanswered(route: Route): Promise<void> {
  const request = route.request();
  const headers = await request.allHeaders();
  const body = request.postDataBuffer();
  await fetch(request.url(), { method: request.method(), headers, body: body && new Uint8Array(body) });
}

/** The node runs the next write, and the page gets no response. */
export function loseNextResponse(page: Page): Promise<void> {
  return onNextWrite(page, (route) => sendUnanswered(route).then(() => route.abort()));
}

/** The node gets the next write twice, and the page only the second response, as when a reused connection closes. */
export function resendNextWrite(page: Page): Promise<void> {
  return onNextWrite(page, (route) => sendUnanswered(route).then(() => route.continue()));
}

/** The next write waits for one of the returned functions. */
export async function holdNextWrite(page: Page): Promise<Record<"send" | "drop", () => Promise<void>>> {
  const held = Promise.withResolvers<Route>();
  await onNextWrite(page, (route) => Promise.resolve(held.resolve(route)));
  return { send: async () => (await held.promise).continue(), drop: async () => (await held.promise).abort() };
}
