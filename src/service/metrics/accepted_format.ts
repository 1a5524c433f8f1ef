/** Selects the metrics format from an `Accept` header. */
import type { Format } from "./exposition.ts";

/** OpenMetrics if it is listed and preferred to plain text. A client that accepts any type gets plain text. */
export function acceptedFormat(accept: string | null): Format {
  const ranges = (accept ?? "").split(",").map(parseRange);
  const qualityOf = (type: string): number =>
    Math.max(0, ...ranges.flatMap((range) => (range.type === type && range.isKnown ? [range.quality] : [])));
  const openMetrics = qualityOf("application/openmetrics-text");
  return openMetrics > 0 && openMetrics >= qualityOf("text/plain") ? "openMetrics" : "prometheus";
}

/** `isKnown` is false if the range names an unknown version. */
function parseRange(text: string): { readonly type: string; readonly quality: number; readonly isKnown: boolean } {
  const [type = "", ...parameters] = text.split(";").map((part) => part.trim().toLowerCase());
  const valueOf = (name: string): string | undefined =>
    parameters
      .find((parameter) => parameter.startsWith(`${name}=`))
      ?.slice(name.length + 1)
      .replaceAll('"', "");
  const quality = Number(valueOf("q") ?? 1);
  const isKnown = ["1.0.0", "0.0.4"].includes(valueOf("version") ?? "1.0.0");
  return { type, quality: Number.isNaN(quality) ? 0 : quality, isKnown };
}
