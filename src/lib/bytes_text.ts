/** Human-readable sizes. */

/** Bytes in the largest unit that leaves a number above one. */
export function bytesText(bytes: number): string {
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  const step = Math.min(units.length - 1, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  const value = bytes / 1024 ** step;
  return `${value >= 10 ? Math.round(value) : Math.round(value * 10) / 10} ${units[step]}`;
}
