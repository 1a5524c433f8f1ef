/**
 * Bundles each library that the sources import into one minified CommonJS file. Every loader accepts that format, so the
 * ES modules and their CommonJS copy share the files.
 */
import { readFileSync } from "node:fs";
import { isBuiltin } from "node:module";
import { basename, join } from "node:path";
import { gzipSync } from "node:zlib";
import { build, transform } from "esbuild";
import { bundledFiles, common, lineLimit, root, virtualModules, writeCommonJs } from "./settings.mjs";

/** The dashboard is one large string, which is shared in the same way. */
export const dashboard = "src/ui/bundle.ts";

/** These two share a file, because Bun does not run the CommonJS imports of a module in order. */
export const polyfill = { name: "reflect-metadata", neededBy: "@peculiar/x509" };

/** The file of a library, relative to the vendor folder. */
export function vendorFile(library) {
  return library === dashboard ? "dashboard.cjs" : `${library.replace("@", "").replaceAll("/", "-")}.cjs`;
}

/** Writes the files to `outdir`, each with only the code that the sources use. Returns the bundled files. */
export async function buildVendorFiles({ graph, libraries, outdir }) {
  const entries = virtualModules("library", async (library) => {
    if (library === dashboard) return compressedDashboard();
    const head = library === polyfill.neededBy ? `import "${polyfill.name}";` : "";
    return `${head}export { ${(await importedNames(graph, library)).join()} } from "${library}";`;
  });
  const { metafile, outputFiles } = await build({
    ...common,
    entryPoints: [...libraries, dashboard].map((name) => ({
      in: `library:${name}`,
      out: basename(vendorFile(name), ".cjs"),
    })),
    outdir,
    outExtension: { ".js": ".cjs" },
    format: "cjs",
    mainFields: ["module", "main"], // only ES modules can be tree-shaken
    supported: { "dynamic-import": false }, // Jest rejects import() by default
    minify: true,
    lineLimit,
    banner: { js: '"use strict";' }, // as in the ES modules that they were
    plugins: [entries, builtinsWithoutRequire, englishOnly, withoutOptionalPackages],
    write: false,
  });
  const [unbundled] = Object.values(metafile.outputs).flatMap(({ imports }) => imports);
  if (unbundled !== undefined) throw new Error(`a library requires ${unbundled.path}, which is not bundled`);
  await Promise.all(outputFiles.map(({ path, text }) => writeCommonJs(path, text)));
  return bundledFiles(metafile);
}

async function compressedDashboard() {
  const { code } = await transform(readFileSync(join(root, dashboard), "utf8"), { loader: "ts" });
  const { bundle } = await import(`data:text/javascript,${encodeURIComponent(code)}`);
  return `import { gunzipSync } from "node:zlib";
    const packed = "${gzipSync(JSON.stringify(bundle), { level: 9 }).toString("base64")}";
    export const bundle = JSON.parse(gunzipSync(Buffer.from(packed, "base64")).toString());`;
}

/** The exports of `library` that the sources use. An `import()` may use all of them. */
async function importedNames(graph, library) {
  const uses = Object.entries(graph).flatMap(([source, { imports }]) =>
    imports.filter(({ path }) => path === library).map(({ kind }) => ({ source, kind })),
  );
  if (uses.some(({ kind }) => kind === "dynamic-import"))
    return Object.keys(await import(library)).filter((name) => /^(?!default$|__esModule$)\w+$/.test(name));
  return [...new Set(uses.flatMap(({ source }) => namesInStatements(source, library)))];
}

function namesInStatements(source, library) {
  const statements = readFileSync(join(root, source), "utf8").matchAll(
    /^(?:import|export) (?!type )([^;"]+) from "(.+)";/gm,
  );
  return [...statements].flatMap(([, bindings, specifier]) => {
    if (specifier !== library) return [];
    // The runtimes disagree about the default export of a CommonJS module.
    if (!bindings.startsWith("{")) throw new Error(`${source} must import ${library} by name`);
    return [...bindings.matchAll(/[{,]\s*(?!type )(\w+)/g)].map(([, name]) => name);
  });
}

/** `require` throws once a user's bundler has put these files into an ES module. */
const builtinsWithoutRequire = {
  name: "builtins",
  setup(bundler) {
    bundler.onResolve({ filter: /^[\w:/]+$/ }, ({ path }) => (isBuiltin(path) ? { path, namespace: "builtin" } : null));
    bundler.onLoad({ filter: /./, namespace: "builtin" }, ({ path }) => ({
      contents: `module.exports = process.getBuiltinModule("${path}");`,
    }));
  },
};

/** Half of zod is translations of its messages. */
const englishOnly = {
  name: "zod locales",
  setup: (bundler) =>
    bundler.onLoad({ filter: /zod.v4.locales.index\.js$/ }, () => ({
      contents: 'export { default as en } from "./en.js";',
    })),
};

/** The proxy agents and ws work without these packages. A user's bundler would search for them, and warn or fail. */
const optionalPackages = /^(kerberos|supports-color|bufferutil|utf-8-validate)$/;

const withoutOptionalPackages = {
  name: "optional packages",
  setup(bundler) {
    bundler.onResolve({ filter: optionalPackages }, ({ path }) => ({ path, namespace: "absent" }));
    bundler.onLoad({ filter: /./, namespace: "absent" }, () => ({ contents: 'throw new Error("not installed");' }));
  },
};
