/** The space that the page shows. Its name is in the URL, so that it survives a reload and can be linked to. */
import { signal } from "@preact/signals";

export const defaultSpace = "default";

const parameter = "space";

export const space = signal(spaceFromUrl());

/** Switches to another space. The browser's Back button returns to the previous one. */
export function enterSpace(name: string): void {
  if (name === space.value) return;
  const address = new URL(location.href); // keeps the fragment
  if (name === defaultSpace) address.searchParams.delete(parameter);
  else address.searchParams.set(parameter, name);
  history.pushState(null, "", address);
  space.value = name;
}

/** The full path of a `/v1` route in the current space. */
export function pathInSpace(path: string): string {
  const { value: name } = space;
  return name === defaultSpace ? `/v1/${path}` : `/v1/spaces/${encodeURIComponent(name)}/${path}`;
}

addEventListener("popstate", () => {
  space.value = spaceFromUrl();
});

function spaceFromUrl(): string {
  const name = new URLSearchParams(location.search).get(parameter) ?? "";
  return name === "" ? defaultSpace : name;
}
