/** Parsers for command-line values: durations, numbers, choices, lists. Their errors state what was expected. */
import { InvalidValueError, type Parse, parseOrThrow } from "./command.ts";
import {
  type EndpointParseResult,
  hasSecureScheme,
  readClientEndpoint,
  readEndpoint,
  splitEndpoints,
} from "../../src/api/endpoints.ts";
import { durationMs, ambiguityOf, durationText } from "../../src/lib/duration.ts";
import { isSpaceName, spaceNameError } from "../../src/lib/space_name.ts";
import { sizeBytes, sizeText } from "../../src/lib/size.ts";
import { warn } from "../output/output.ts";

/** Any text. */
export const text: Parse<string> = (value) => value;

/** The name of a space. */
export const spaceName: Parse<string> = (value) => {
  if (isSpaceName(value)) return value;
  throw new InvalidValueError(spaceNameError(value));
};

/** Milliseconds of a duration such as `150ms`, `1.5s` or `1h30m`, from `minMs` to `maxMs`. */
export function durationBetween(minMs: number, maxMs: number): Parse<number> {
  return (value) => {
    const millis = durationMs(value, warn);
    if (millis !== null && millis >= minMs && millis <= maxMs) return millis;
    if (millis !== null)
      throw new InvalidValueError(`expected a duration from ${durationText(minMs)} to ${durationText(maxMs)}`);
    if (/^\d+(\.\d+)?$/.test(value))
      throw new InvalidValueError(`expected a duration with a unit, such as ${value}s or ${value}ms`);
    throw new InvalidValueError(ambiguityOf(value) ?? "expected a duration such as 150ms, 30s, 1h30m or 7d");
  };
}

/** A duration that a timer waits for. */
export const duration = durationBetween(1, 86_400_000);

/** Whole milliseconds of a time to live, whose bounds are the server's. */
export const timeToLive: Parse<number> = (value) => {
  const millis = durationBetween(0, Infinity)(value);
  if (Number.isSafeInteger(millis)) return millis;
  throw new InvalidValueError("expected a duration in whole milliseconds, such as 30s, 5m, 12h or 7d");
};

/** Bytes of a size such as `4096`, `512MB`, `1.5GiB` or `2Gi`, from `min` to `max`. */
export function sizeBetween(min: number, max: number): Parse<number> {
  return (value) => {
    const bytes = sizeBytes(value, warn);
    if (bytes !== null && bytes >= min && bytes <= max) return bytes;
    const range = `from ${sizeText(min, "exact")} to ${sizeText(max, "exact")}`;
    throw new InvalidValueError(`expected a size ${max === Infinity ? "such as 4096, 512KiB or 64MiB" : range}`);
  };
}

/** A positive size. */
export const byteSize = sizeBetween(1, Infinity);

/** The same, or a word that means no limit. */
export function sizeOr<const W extends string>(word: W): Parse<number | W> {
  return (value) => {
    if (value.toLowerCase() === word) return word;
    return parseOrThrow(value, byteSize, (reason) => new InvalidValueError(`${reason}, or ${word}`));
  };
}

/** A decimal integer from `min` to `max`, both included. */
export function integer(min: number, max = Number.MAX_SAFE_INTEGER): Parse<number> {
  return (value) => {
    const number = Number(value);
    if (/^\d{1,16}$/.test(value) && number >= min && number <= max) return number;
    const range = max === Number.MAX_SAFE_INTEGER ? `of at least ${min}` : `from ${min} to ${max}`;
    throw new InvalidValueError(`expected an integer ${range}`);
  };
}

/** A decimal integer of 64 bits, perhaps negative. */
export const signedInteger: Parse<bigint> = (value) => {
  const number = /^[+-]?\d{1,19}$/.test(value) ? BigInt(value.replace(/^\+/, "")) : null;
  if (number !== null && BigInt.asIntN(64, number) === number) return number;
  throw new InvalidValueError("expected a 64-bit integer, such as 5 or -5");
};

/** A percentage such as `5` or `0.5`, from 0 to `max`. */
export function percent(max: number): Parse<number> {
  return (value) => {
    const number = Number(value.replace(/ ?%$/, ""));
    if (/^\d{1,3}(\.\d{1,6})?( ?%)?$/.test(value) && number <= max) return number;
    throw new InvalidValueError(`expected a percentage from 0 to ${max}, such as 1 or 0.5`);
  };
}

/** One of a few words. */
export function choice<const T extends string>(...words: readonly T[]): Parse<T> {
  const parse = (value: string): T => {
    const word = words.find((candidate) => candidate === value.toLowerCase());
    if (word === undefined) throw new InvalidValueError(`expected one of ${words.join(", ")}`);
    return word;
  };
  return Object.assign(parse, { words });
}

/** A list as in {@link splitList}. An option of this type accumulates its occurrences. */
export function list<T>(separator: string, parse: Parse<T>): Parse<readonly T[]> {
  return Object.assign(splitList(separator, parse), { separator });
}

/** Splits a list at a separator and reads each element with `parse`. Empty elements are rejected. */
export function splitList<T>(separator: string, parse: Parse<T>): Parse<readonly T[]> {
  return (value) =>
    value.split(separator).map((element) => {
      const trimmed = element.trim();
      if (trimmed === "")
        throw new InvalidValueError(`expected a list separated by "${separator}", without empty elements`);
      return parse(trimmed);
    });
}

/** A boolean environment variable: `1`, `true`, `yes` or `0`, `false`, `no`. Empty means false. */
export const switchText: Parse<boolean> = (value) => {
  const word = value.toLowerCase();
  if (["1", "true", "yes"].includes(word)) return true;
  if (["", "0", "false", "no"].includes(word)) return false;
  throw new InvalidValueError("expected 1 or 0");
};

/** A service port, as `host:port` or a URL. */
export const endpoint: Parse<string> = (value) => requireEndpoint(readEndpoint(value));

function requireEndpoint(result: EndpointParseResult): string {
  if (result.ok) return result.endpoint;
  const { reason } = result;
  throw new InvalidValueError(`expected host:port, such as 127.0.0.1:5001${reason === null ? "" : `; ${reason}`}`);
}

/** Distinct node ids in any order, such as `1,2,4`. Returns them sorted. */
export const idList: Parse<readonly number[]> = (value) => {
  const ids = value.split(/[,;]/).map((id) => integer(1, 0xffff_ffff)(id.trim()));
  if (new Set(ids).size !== ids.length) throw new InvalidValueError("expected each node id once");
  return ids.sort((a, b) => a - b);
};

/** A member of the cluster: its id, or a name, host or address that the command looks up. */
export const member: Parse<number | string> = (value) => {
  const text = value.trim();
  if (!/^[\w[:]/.test(text) || /^[\d\s+-]*(?:[.,]\d*)?$/.test(text)) return integer(1, 0xffff_ffff)(text);
  return text;
};

/** Distinct members in any order, such as `1,2,4` or `host-a,host-b`. */
export const memberList: Parse<readonly (number | string)[]> = (value) => {
  const members = value.split(/[,;]/).map((text) => member(text));
  return members.every((each) => typeof each === "number") ? idList(value) : members;
};

/** The same, or a word that selects an alternative. */
export function memberListOr<const W extends string>(word: W): Parse<readonly (number | string)[] | W> {
  return (value) => (value.toLowerCase() === word ? word : memberList(value));
}

/** Service ports, as `host:port,…`: each once; blanks and line ends may separate them, too. */
export const endpointList: Parse<readonly string[]> = (value) => [...new Set(splitEndpoints(value).map(endpoint))];

/** The same, but keeps `https://`, which must be on all endpoints or on none. */
export const serviceList: Parse<readonly string[]> = (value) => {
  const endpoints = [...new Set(splitEndpoints(value).map((each) => requireEndpoint(readClientEndpoint(each))))];
  const schemes = new Set(splitEndpoints(value).map((element) => hasSecureScheme(element) === true));
  if (schemes.size > 1) throw new InvalidValueError("expected https:// on all endpoints or on none");
  return schemes.has(true) ? endpoints.map((address) => `https://${address}`) : endpoints;
};

/** The id of a request: an index, a name, and perhaps a number. */
export const requestIdText: Parse<string> = (value) => {
  if (/^\d{1,15}-[A-Za-z0-9_]{1,64}(\.[1-9]\d{0,14})?$/.test(value)) return value;
  throw new InvalidValueError("expected the request id from the message of exit 4, such as 1042-k3J9x");
};
