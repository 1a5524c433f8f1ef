/** Orders test files by the text of a test/timings.json. A file without a time may be slow, so it comes first. */
export function slowestFirst(files: readonly string[], timings: string): readonly string[] {
  const { files: times } = JSON.parse(timings) as { readonly files: Readonly<Record<string, number>> };
  const timeOf = (file: string): number => times[file] ?? Number.MAX_SAFE_INTEGER;
  return files.toSorted((a, b) => timeOf(b) - timeOf(a));
}
