/** The space, key and time that the page shows. They are in the URL, so that they survive a reload and can be linked to. */
import { computed, signal } from "@preact/signals";
import { defaultSpace, type Place, placeOf, queryOf } from "./place.ts";

export { defaultSpace };

const place = signal(placeOf(location.search));

export const space = computed(() => place.value.space);
export const selectedKey = computed(() => place.value.key);

/** The browser's Back button undoes the change. */
export function navigate(change: Partial<Place>): void {
  const next = { ...place.value, ...change };
  if (queryOf(next) === queryOf(place.value)) return;
  history.pushState(null, "", hrefOf(change));
  place.value = next;
}

/** The URL of the page after `change`. It keeps the fragment, which holds the secret of a demo. */
export function hrefOf(change: Partial<Place>): string {
  return location.origin + location.pathname + queryOf({ ...place.value, ...change }) + location.hash;
}

export function enterSpace(name: string): void {
  if (name !== space.value) navigate({ space: name, key: null });
}

/** The full path of a `/v1` route in the current space. */
export function pathInSpace(path: string): string {
  const { value: name } = space;
  return name === defaultSpace ? `/v1/${path}` : `/v1/spaces/${encodeURIComponent(name)}/${path}`;
}

addEventListener("popstate", () => {
  place.value = placeOf(location.search);
});
