/** Splits a stream into lines in linear time, also if a line has hundreds of megabytes. */

/** Yields the lines that are complete and not empty. */
export async function* linesOf(body: AsyncIterable<Buffer>): AsyncGenerator<string> {
  let parts: Buffer[] = [];
  for await (let chunk of body) {
    for (let end = chunk.indexOf(10); end !== -1; end = chunk.indexOf(10)) {
      const line = Buffer.concat([...parts, chunk.subarray(0, end)]).toString();
      parts = [];
      chunk = chunk.subarray(end + 1);
      if (line !== "") yield line;
    }
    parts.push(chunk);
  }
}
