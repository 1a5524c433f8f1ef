/** Counts in messages. */

/** `1 key` or `2 keys`. Both forms may include a verb. */
export function counted(count: number, singular: string, plural = `${singular}s`): string {
  return `${count} ${count === 1 ? singular : plural}`;
}
