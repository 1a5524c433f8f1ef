/** Bundles the dashboard (`src/ui/page`) into one HTML document in the generated module `src/ui/bundle.ts`. */
import { createHash } from "node:crypto";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join, posix } from "node:path";
import { fileURLToPath } from "node:url";
import pagePackages from "./page_packages.json" with { type: "json" };
import { thirdPartyNotices } from "./package/notices.mjs";

const root = dirname(dirname(fileURLToPath(import.meta.url)));
const bundleFile = join(root, "src", "ui", "bundle.ts");

const folder = "src/ui/page";

/** A hash of the page's inputs. Unlike the compiler's output, it does not depend on the compiler's version. */
function pageInputs(): string {
  const sources = new Map<string, string>();
  const read = (path: string): void => {
    if (sources.has(path)) return;
    const text = readFileSync(join(root, path), "utf8");
    sources.set(path, text);
    for (const [, target = ""] of text.matchAll(/^(?:(?:import|export) (?!type )[^;]*? from|@import) "(\.[^"]+)";$/gm))
      read(posix.join(posix.dirname(path), target));
  };
  for (const path of ["scripts/build_page.ts", `${folder}/main.tsx`, `${folder}/style.css`]) read(path);
  const inputs = [...sources];
  const hash = createHash("sha256").update(JSON.stringify([...inputs, ...pagePackages.map(versionOf)]));
  return hash.digest("hex").slice(0, 32);
}

function versionOf(name: string): unknown {
  const manifest: unknown = JSON.parse(readFileSync(join(root, "node_modules", name, "package.json"), "utf8"));
  return typeof manifest === "object" && manifest !== null && "version" in manifest ? manifest.version : null;
}

/** Whether the generated bundle matches the page's sources. */
export function pageIsCurrent(): boolean {
  return existsSync(bundleFile) && readFileSync(bundleFile, "utf8").includes(JSON.stringify(pageInputs()));
}

async function buildPage(): Promise<void> {
  const { outputs } = await Bun.build({
    entrypoints: [join(root, "src/ui/page/main.tsx"), join(root, folder, "style.css")],
    target: "browser",
    minify: true,
    drop: ["console.log"], // the debugging output of the editor's parser
    define: { "process.env.NODE_ENV": '"production"', process: "undefined" },
  });
  const [script, style] = await Promise.all([textOf("js"), textOf("css")]);
  // A string in the script may contain the tag that ends it.
  const safeScript = script.replaceAll("</script", String.raw`<\/script`);
  const html = [
    '<!doctype html><html lang="en"><head><meta charset="utf-8"><title>proa</title>',
    '<meta name="viewport" content="width=device-width,initial-scale=1"><meta name="color-scheme" content="light dark">',
    `<link rel="icon" href="${icon}"><style>${style}</style></head>`,
    `<body><div id="app"></div><noscript>The dashboard needs JavaScript.</noscript><script type="module">${safeScript}</script></body></html>\n`,
    `<!--\n${thirdPartyNotices("This page", [])}-->\n`,
  ].join("");
  const text = [
    "/** The dashboard as browsers get it. Generated from src/ui/page by scripts/build_page.ts: do not edit. */",
    "export const bundle = {",
    `  inputs: ${JSON.stringify(pageInputs())},`,
    `  scriptDigest: ${JSON.stringify(digest(safeScript))},`,
    `  styleDigest: ${JSON.stringify(digest(style))},`,
    `  html: ${JSON.stringify(html)},`,
    "};\n",
  ].join("\n");
  writeFileSync(bundleFile, text);
  console.error(`built src/ui/bundle.ts: ${String(Math.round(Bun.gzipSync(html).length / 1024))} KiB compressed`);

  async function textOf(kind: "js" | "css"): Promise<string> {
    const output = outputs.find(({ path }) => path.endsWith(`.${kind}`));
    if (output === undefined) throw new Error(`Cannot build the page: there is no ${kind}`);
    return (await output.text()).trim();
  }
}

/** Two triangles: the sails of a proa. */
const icon =
  "data:image/svg+xml,<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 16 16'><path fill='%230a5ba8' d='M9 1v10h6zM8 3v8H2z'/><path fill='%235f788a' d='M1 12h14l-3 3H4z'/></svg>";

function digest(text: string): string {
  return `sha256-${createHash("sha256").update(text).digest("base64")}`;
}

if (import.meta.main && !pageIsCurrent()) await buildPage();
