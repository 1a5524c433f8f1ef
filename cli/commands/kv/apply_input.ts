/** Reads and merges the inputs of `proa kv apply`. If there are several, each error and note names its input. */
import { existsSync } from "node:fs";
import type { Context } from "../../context.ts";
import { fitsFileName } from "../../import/detection.ts";
import { Budget } from "../../import/expanded_size.ts";
import type { Source } from "../../import/formats.ts";
import { type Layer, MergedLayers } from "../../import/layers.ts";
import { badLine, type Pair, QuotingError, shortList } from "../../import/pair.ts";
import type { SourceOptions } from "../../import/source.ts";
import { escapeBytes, escapeText } from "../../output/escape.ts";
import { warn } from "../../output/output.ts";
import { usageError } from "../../parser/usage_error.ts";
import {
  checkFormatOptions,
  isDirectory,
  type Notes,
  openUnchecked,
  prefixBytes,
  readAll,
  type SourceRequest,
  underPrefix,
} from "./import_source.ts";
import { blankRefusal, type Deletions, noteOmittedNames, omissionRefusal, relativeName } from "./omitted_names.ts";
import type { ValueSpool } from "./value_spool.ts";
import type { Plan } from "../../../src/client/apply/plan.ts";
import type { Refusal } from "../../../src/client/apply/refusals.ts";
import { proa, ProaError } from "../../../src/lib/errors.ts";
import { keyText } from "../../../src/wire/mod.ts";

/** One file, directory or stream, read completely. */
export interface InputLayer extends Layer {
  /** The path, or `-` for stdin. */
  readonly file: string;
  /** The start of each message about this input; empty if there is no other input. */
  readonly label: string;
  readonly source: Source;
}

export interface ApplyInput {
  readonly layers: readonly InputLayer[];
  readonly merged: MergedLayers<InputLayer>;
}

interface InputRequest extends Omit<SourceRequest, "file"> {
  readonly files: readonly string[];
  readonly prefix: string;
  readonly values: boolean;
  readonly withoutLeases: boolean;
  readonly allowUnseparatedPrefix: boolean;
}

/** Throws USAGE and TOO_LARGE. */
export async function readInputs(request: InputRequest, context: Notes, spool: ValueSpool): Promise<ApplyInput> {
  const { files, from } = request;
  const isLayered = files.length > 1;
  const takesFrom = (file: string): boolean =>
    !isLayered || (from !== undefined && !isDirectory(file) && fitsFileName(from, file));
  if (from !== undefined && !files.some(takesFrom)) {
    const hint = "with several inputs, --from applies to stdin and to files whose extension names no other format";
    throw usageError("kv apply", `--from ${from} applies to none of the inputs`, hint);
  }
  const layers: InputLayer[] = [];
  const budget = new Budget();
  let readWhole = 0;
  for (const [at, file] of files.entries()) {
    const name = file === "-" ? "stdin" : existsSync(file) ? escapeText(file) : `input ${at + 1}`;
    const label = isLayered ? `${name}: ` : "";
    const state = isLayered ? { hasIgnoredDocument: false } : undefined;
    const own = { ...request, file, label, budget, layer: state, from: takesFrom(file) ? from : undefined };
    const layer = await readLayer(own, context, spool).catch((error: unknown) => {
      throw labelled(error instanceof QuotingError && request.values ? error.quoting : error, label);
    });
    layers.push(layer);
    if (state?.hasIgnoredDocument === true) readWhole++;
  }
  const forms = layers.map(({ source }) => source.form);
  if (isLayered) checkFormatOptions(request, forms, "apply");
  if (
    request.document !== undefined &&
    readWhole === forms.filter((form) => form === "yaml" || form === "properties").length
  )
    throw usageError("kv apply", `no input has the document ${escapeText(request.document)}`);
  return { layers, merged: new MergedLayers(layers, prefixBytes(request.prefix, "apply")) };
}

/**
 * Checks each key that is deleted, or removed from an earlier layer, against the input that has removed it. A blank value may be
 * a placeholder for a later layer's value.
 */
export function omissionRefusalOf(input: ApplyInput, { prefix, keys }: Deletions): Refusal | null {
  const lost = new Map(keys.map((key) => [keyText(key), key]));
  for (const { command } of input.layers.slice(0, -1).flatMap(({ pairs }) => pairs))
    if (input.merged.sourceOf(command.key) === null) lost.set(keyText(command.key), command.key);
  for (const [layer, own] of deletionsByLayer(input, { prefix, keys: [...lost.values()] })) {
    const isUsed = (name: string): boolean => input.merged.roleOfNull(layer, name) === "placeholder";
    const refusal = omissionRefusal(layer.source, own, { label: layer.label, isUsed });
    if (refusal !== null) return refusal;
  }
  return null;
}

/** Checks the blank values that the merge has kept against the stored values, and against those of earlier layers. */
export function blankRefusalOf({ layers, merged }: ApplyInput, { changes }: Plan): Refusal | null {
  const overwriting = new Set<unknown>(changes.flatMap(({ put, storedBytes }) => (storedBytes > 0 ? [put] : [])));
  const losesValue = (command: Pair["command"]): boolean => {
    const earlier = merged.lastFilled(command.key)?.command.value ?? command.value;
    return overwriting.has(command) || (earlier.length > 0 && Buffer.compare(earlier, command.value) !== 0);
  };
  for (const layer of layers) {
    const last = new Map(merged.pairsOf(layer).map((pair) => [keyText(pair.command.key), pair]));
    const keys = [...last.values()].flatMap(({ isBlank, command }) =>
      isBlank === true && losesValue(command) ? [command.key] : [],
    );
    if (keys.length > 0) return blankRefusal(keys, layer.label);
  }
  return null;
}

/** A null that has an effect on the merge is not skipped. */
export function noteOmissions(input: ApplyInput, deletions: Deletions, context: Context): void {
  for (const [layer, own] of deletionsByLayer(input, deletions)) {
    const isUsed = (name: string): boolean => input.merged.roleOfNull(layer, name) !== null;
    noteOmittedNames(layer.source, own, context, { label: layer.label, isUsed });
  }
}

/** A key that no layer removes counts for every layer. */
function deletionsByLayer({ layers, merged }: ApplyInput, { prefix, keys }: Deletions): Map<InputLayer, Deletions> {
  const removers = keys.map((key) => merged.removerOf(key));
  const keysOf = (layer: InputLayer) => keys.filter((_, at) => (removers[at] ?? layer) === layer);
  return new Map(layers.map((layer) => [layer, { prefix, keys: keysOf(layer) }]));
}

async function readLayer(
  request: InputRequest & {
    readonly file: string;
    readonly label: string;
    readonly budget: Budget;
    readonly layer: SourceOptions["layer"];
  },
  { output }: Notes,
  spool: ValueSpool,
): Promise<InputLayer> {
  const { file, label } = request;
  const isLayered = request.layer !== undefined;
  const note = (text: string): void => output.note(label + text);
  // A failed decryption prints nothing, so no option accepts an empty layer.
  const hint =
    "check the file or the command that produces it; to override nothing, write a comment in it, or {} in JSON";
  const ifEmpty = isLayered ? new ProaError("USAGE", "Cannot apply: this input is empty", { hint }) : undefined;
  const source = await openUnchecked({ ...request, ifEmpty }, "apply");
  if (!isLayered) checkFormatOptions(request, [source.form], "apply");
  const prefixed = underPrefix(source, request, "apply");
  const { pairs } = await readAll(prefixed, { ...request, ifAbsent: false }, { output: { note } }, spool);
  if (source.partial) {
    const { line, reason } = source.partial;
    throw badLine(line, `an apply needs the complete input, but ${reason}`, "dump all keys with their values");
  }
  const expiring = pairs.find(({ command }) => command.ttlMs !== undefined);
  if (expiring !== undefined) {
    const reason = `${escapeBytes(expiring.command.key)} has a ttl, and an apply leaves keys with a lease alone`;
    throw usageError("kv apply", reason, ["write such keys with ", proa`kv import`]);
  }
  const nulls = (source.nulls ?? []).map((name) => relativeName(name, source.exportPrefix));
  for (const text of source.notes ?? []) note(escapeText(text));
  return { file, label, source, pairs, nulls, nullTypes: source.nullTypes };
}

function labelled(error: unknown, label: string): unknown {
  if (label === "" || !(error instanceof ProaError)) return error;
  return error.with({ message: label + error.message });
}

/** A replacement removes keys that no layer names, so it is reported with --quiet and --json too. */
export function warnOfReplacements({ layers, merged }: ApplyInput): void {
  for (const layer of layers) {
    const own = merged.replacements.filter(({ later }) => later === layer);
    const note = (text: string, isValue: boolean): void => {
      const keys = own.flatMap(({ key, withValue }) => ((withValue === layer) === isValue ? escapeBytes(key) : []));
      if (keys.length > 0) warn(`${layer.label}${text} of an earlier input: ${shortList(keys)}`);
    };
    note("a value replaces the mapping", true);
    note("a mapping replaces the value", false);
  }
}
