/** The licences of the packages that the executable and the npm package contain. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "./settings.mjs";

const sameLicence = "The package has no licence file. The text of its licence is given for other packages here.";

/** Covers the dashboard and the packages of `files`, whose paths are relative to the root. `others` come first. */
export function thirdPartyNotices(product, files, others = []) {
  const inPage = JSON.parse(readFileSync(join(root, "scripts", "page_packages.json"), "utf8"));
  const notices = noticesOf([...files, ...inPage.map((name) => `node_modules/${name}`)]);
  return [`${product} contains:\n`, ...others, ...notices].join(`\n${"-".repeat(80)}\n\n`);
}

function noticesOf(files) {
  const folders = new Set(files.flatMap((file) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(file) ?? []));
  const seen = new Map();
  return [...folders].sort().map((folder) => {
    const read = (name) => readFileSync(join(root, folder, name), "utf8").trim();
    const { name, version, license = "see below" } = JSON.parse(read("package.json"));
    const texts = readdirSync(join(root, folder)).filter((file) => /^(licen[cs]e|copying|notice)/i.test(file));
    if (texts.length === 0 && !["Apache-2.0", "MIT"].includes(license)) throw new Error(`${name} has no licence file`);
    const text = texts.map(read).join("\n\n") || sameLicence;
    const first = seen.get(text);
    if (first === undefined && texts.length > 0) seen.set(text, name);
    return `${name} ${version} (${license})\n\n${first === undefined ? text : `The text is the same as for ${first}.`}\n`;
  });
}
