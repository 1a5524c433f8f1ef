/**
 * Converts the compiled library to CommonJS, for loaders that cannot require an ES module, such as Jest. Node.js and
 * bundlers resolve `require("proa")` to the ES modules, so a program never holds two copies of a class.
 */
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join, relative, sep } from "node:path";
import { build } from "esbuild";

/** The library's dependencies that have no CommonJS build. Each is converted to one file in `vendor`. */
const vendored = ["@peculiar/x509", "age-encryption", "http-proxy-agent", "https-proxy-agent", "jose"];

const settings = {
  bundle: true,
  platform: "node",
  format: "cjs",
  target: "node20.19",
  supported: { "dynamic-import": false }, // Jest rejects import() by default
  logLevel: "warning",
};

/** Converts each module in `from/src` to a module in `to/src`. */
export async function buildCommonJs({ root, from, to }) {
  const vendorFile = (name) => join(to, "vendor", `${name}.js`);
  const separateModules = {
    name: "separate modules",
    setup: (bundler) =>
      bundler.onResolve({ filter: /./ }, ({ kind, path, importer }) => {
        if (kind === "entry-point" || path.endsWith(".json")) return undefined;
        if (!vendored.includes(path)) return { path, external: true };
        const directory = dirname(join(to, relative(from, importer)));
        return { path: relative(directory, vendorFile(path)).replaceAll(sep, "/"), external: true };
      }),
  };
  const common = { ...settings, absWorkingDir: root };
  await build({
    ...common,
    entryPoints: [join(from, "src/**/*.js")],
    outbase: from,
    outdir: to,
    plugins: [separateModules],
  });
  const { metafile } = await build({
    ...common,
    entryPoints: vendored.map((name) => ({ in: name, out: name })),
    outdir: join(to, "vendor"),
    metafile: true,
  });
  writeFileSync(join(to, "vendor", "LICENSES.txt"), licensesOf(root, Object.keys(metafile.inputs)));
  writeFileSync(join(to, "package.json"), `${JSON.stringify({ type: "commonjs" })}\n`);
}

/** The license of each package that contains one of `files`. */
function licensesOf(root, files) {
  const folders = new Set(files.flatMap((file) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(file) ?? []));
  const notices = [...folders].sort().map((folder) => {
    const read = (name) => readFileSync(join(root, folder, name), "utf8");
    const { name, version, license } = JSON.parse(read("package.json"));
    const texts = readdirSync(join(root, folder)).filter((file) => /^(licen[sc]e|notice)/i.test(file));
    return [`${name} ${version} (${license})`, ...texts.map(read)].join("\n\n");
  });
  return notices.join(`\n${"-".repeat(80)}\n`);
}
