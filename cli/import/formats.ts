/** The formats of an import, and what the reader of each provides. */
import type { Budget } from "./expanded_size.ts";
import type { Gap, Pair } from "./pair.ts";
import type { KeyType } from "../../src/lib/documents/value_types.ts";

export type DocumentFormat = "yaml" | "toml" | "ini" | "properties" | "json";
export type JsonFormat = "proa" | "etcd" | "consul" | "json";
export type ImportFormat = JsonFormat | DocumentFormat | "csv" | "tsv" | "env" | "directory";

/** What the name of a file can say. `json` and `jsonl` may hold the records of any store. */
export type NamedFormat = ImportFormat | "jsonl";

export interface DocumentOptions {
  /** The path of the file. */
  readonly file?: string;
  /** Reads JSON as a nested document, and never looks for the output of another tool in JSON or YAML. */
  readonly flatten?: boolean;
  /** The number or name of one document in a YAML stream, or the number of one Spring profile. */
  readonly document?: string | undefined;
  /** Whether the types of the values are stored, so that a doubt about a type is a doubt about the format. */
  readonly recordsTypes?: boolean;
  /** Set for one of several layers. If the layer has only one document, the reader ignores `document`, and says so here. */
  readonly layer?: { hasIgnoredDocument: boolean } | undefined;
  /** Shared by the layers of an apply. */
  readonly budget?: Budget | undefined;
}

/** An input whose format is known. */
export interface Source {
  /** The format, judging by the input read so far. */
  readonly form: ImportFormat;
  /** Lines above the header of a table, which hold no keys. */
  readonly titleLines: number;
  /** Notes for the user about the input. Complete once all pairs have been read. */
  readonly notes?: readonly string[];
  /** The names whose value is null, which give no key. Complete once all pairs have been read. */
  readonly nulls?: readonly string[];
  /** Those of `nulls` that are not written as a null, but have no value at all. */
  readonly blanks?: readonly string[] | undefined;
  /** The types of those of `nulls` that are members of a YAML or JSON document. */
  readonly nullTypes?: ReadonlyMap<string, KeyType> | undefined;
  /** The files and subdirectories of a directory that are not read. */
  readonly skippedFiles?: readonly string[];
  /** The prefix that a proa export was limited to. Known once the first pairs have been read. */
  readonly exportPrefix?: Uint8Array;
  /** Set if the input says that it is incomplete. Known once all pairs have been read. */
  readonly partial?: Gap | null;
  /** All keys, in their order. Throws USAGE. */
  pairs(): AsyncIterable<readonly Pair[]> | Iterable<readonly Pair[]>;
}
