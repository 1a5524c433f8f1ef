/** The signed-in user, and the token that is sent with each request. Both are kept until the tab is closed. */
import { signal } from "@preact/signals";

export interface Session {
  readonly user: string;
  readonly token: string;
}

const place = "proa.session";

/** Null without authentication, and before sign-in. */
export const session = signal<Session | null>(remembered());

/** Whether a request was rejected as unauthenticated. */
export const isSignInNeeded = signal(false);

export function begin(begun: Session | null): void {
  session.value = begun;
  isSignInNeeded.value = begun === null;
  try {
    if (begun === null) sessionStorage.removeItem(place);
    else sessionStorage.setItem(place, JSON.stringify(begun));
  } catch {
    // Storage is unavailable, so the user must sign in again after a reload.
  }
}

export function sessionHeaders(): Readonly<Record<string, string>> {
  return session.value === null ? {} : { authorization: `Bearer ${session.value.token}` };
}

function remembered(): Session | null {
  try {
    return JSON.parse(sessionStorage.getItem(place) ?? "null") as Session | null; // what `begin` wrote
  } catch {
    return null;
  }
}
