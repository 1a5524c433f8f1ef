/**
 * Writes docs/reference/library from the declarations and doc comments of the entry points, with TypeDoc: `npm run docs`.
 * An argument names another folder.
 * Fails if a public declaration has no comment, mentions a type that its entry point does not export, or is a second
 * name of another export.
 */
import { join, resolve } from "node:path";
import { Application, Converter } from "typedoc";
import { load as loadMarkdown } from "typedoc-plugin-markdown";
import { entryPoints } from "./generate_library_docs/entry_points.ts";
import {
  completeModule,
  keepWrittenSignature,
  keepWrittenType,
  prune,
  undocumented,
} from "./generate_library_docs/model.ts";
import { LibraryRouter, LibraryTheme } from "./generate_library_docs/pages.ts";

const root = join(import.meta.dirname, "..");
const folder = resolve(process.argv[2] ?? join(root, "docs", "reference", "library"));
process.chdir(root); // entry points are globs, which an absolute path could break

const app = await Application.bootstrap(
  {
    entryPoints: entryPoints.map(({ source }) => source),
    tsconfig: "tsconfig.package.json",
    skipErrorChecking: true, // `npm run check` checks the types
    cleanOutputDir: false,
    readme: "none",
    disableSources: true,
    excludeExternals: true,
    excludeInternal: true,
    excludePrivate: true,
    excludeProtected: true,
    sort: ["source-order"],
    sortEntryPoints: false,
    logLevel: "Warn",
  },
  [], // no configuration files
);
loadMarkdown(app);
app.renderer.defineTheme("library", LibraryTheme);
app.renderer.defineRouter("library", LibraryRouter);
const options = { theme: "library", router: "library", expandObjects: true, expandParameters: true };
app.options.setValue("outputs", [{ name: "markdown", path: folder, options }]);

app.converter.on(Converter.EVENT_CREATE_DECLARATION, completeModule);
app.converter.on(Converter.EVENT_CREATE_DECLARATION, keepWrittenType);
app.converter.on(Converter.EVENT_CREATE_SIGNATURE, keepWrittenSignature);

const project = await app.convert();
if (project !== undefined) {
  prune(project);
  app.validate(project);
  for (const name of undocumented(project)) app.logger.warn(`${name} has no doc comment`);
  await app.generateOutputs(project);
}
if (app.logger.hasErrors() || app.logger.hasWarnings()) process.exitCode = 1;
