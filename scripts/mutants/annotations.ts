/** Bugs in the messages of revisions, the mark of a deployment, and their feature level. */
import { mutant, type Mutant, wholeMutant } from "./mutant.ts";

const commands = "src/store/commands.ts";
const queries = "src/store/queries.ts";
const routes = "src/protocols/rest/keys/kv_routes.ts";

export const annotationMutants: readonly Mutant[] = [
  mutant("annotation: that of a put outlasts its command", {
    file: commands,
    find: "if (annotation !== null) endAnnotated(state);\n  keys.leases.endEmptied(Infinity);",
    replace: "keys.leases.endEmptied(Infinity);",
  }),
  mutant("annotation: that of a transaction outlasts its command", {
    file: commands,
    find: "if (annotation !== null) endAnnotated(state);\n  for (",
    replace: "for (",
  }),
  mutant("annotation: a range delete stores none", {
    file: commands,
    find: "if (annotation !== null) beginAnnotated(state, annotation);\n  switch",
    replace: 'if (annotation !== null && command.kind !== "deleteRange") beginAnnotated(state, annotation);\n  switch',
  }),
  mutant("annotation: the next command of an entry inherits it", {
    file: "src/wire/command_codec.ts",
    find: "    this.annotation = null;\n",
    replace: "",
  }),
  mutant("annotation: equal messages share the mark of a deployment", {
    file: "src/store/memory/attributions.ts",
    find: ": keyText(attribution.bytes);",
    replace: ": attribution.author + attribution.annotation.message;",
  }),
  mutant("annotation: a snapshot loses that of a delete", {
    file: "src/store/images/sections.ts",
    find: "versions.attributionOf(change).bytes : null",
    replace: "new TextEncoder().encode(versions.attributionOf(change).author) : null",
  }),
  mutant("annotation: a space keeps the image format of its earlier level", {
    file: commands,
    find: "  raiseLevel(state, featureLevels.annotations);\n",
    replace: "",
  }),
  mutant("annotation: the history of a key has none unless every version has one", {
    file: queries,
    find: "annotations.some(",
    replace: "annotations.every(",
  }),
  mutant("annotation: the last write ignores its revision", {
    file: queries,
    find: "versions.at(keys.newest(query.key), revision);\n  if (versions.isTombstone",
    replace: "keys.newest(query.key);\n  if (versions.isTombstone",
  }),
  mutant("annotation: the last write of a deleted key has no lease", {
    file: queries,
    find: "versions.metadata(isDelete ? versions.rows.previous(row) : row)",
    replace: "versions.metadata(row)",
  }),
  wholeMutant("annotation: a request with an id loses it", {
    file: "src/service/keys/command.ts",
    find: "call.annotation === undefined ? plain",
    replace: "call.annotation === undefined || call.idempotency !== undefined ? plain",
  }),
  wholeMutant("annotation: a message over HTTP marks a deployment", {
    file: routes,
    find: "{ isDeployment: false, message }",
    replace: "{ isDeployment: true, message }",
  }),
  wholeMutant("annotation: a watch over HTTP shows none", {
    file: "src/protocols/rest/watch/watch_routes.ts",
    find: "annotations: true",
    replace: "annotations: false",
  }),
  wholeMutant("annotation: a watch of the library shows none", {
    file: "src/client/watch/shared_polls.ts",
    find: "annotations: true",
    replace: "annotations: false",
  }),
  wholeMutant("annotation: its rejection fails the other writes of a batch", {
    file: "src/service/request.ts",
    find: '(contentCodes.has(code) || reason === "no_annotations")',
    replace: "contentCodes.has(code)",
  }),
];
