/** The administrative API for a command. It is apart from client.ts, which every read and write loads. */
import { clientOf } from "./client.ts";
import type { Context } from "../context.ts";
import { Admin } from "../../src/client/admin.ts";

export function adminOf(context: Context): Admin {
  return new Admin(() => clientOf(context));
}
