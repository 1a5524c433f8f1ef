/** Lets an error of our own code end the process, where a runtime would catch it. */

import { ServerResponse } from "./response.ts";

/** Throws outside every handler, where nothing catches it: the process ends, as it must after a bug. */
export function stopTheProcess(error: unknown): ServerResponse {
  setTimeout(() => {
    throw error;
  }, 0);
  return new ServerResponse(null, { status: 500 });
}
