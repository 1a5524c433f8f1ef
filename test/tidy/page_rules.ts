/** Rules about the README, the pages under docs, and the tours in mod.ts: every file that they name exists. */
import { posix } from "node:path";
import type { Project, Violation } from "./project.ts";

const pages = /^((bench\/)?[A-Z]+\.md|docs\/.+\.md)$/;
/** Paths from the root; what stands before them shows that they are no part of an address or of another path. */
const fromRoot = /(?<![\w./-])(?:src|cli|test|scripts|bench|docs)\/[\w./-]*\w/g;
/** Links of Markdown, without their anchors; relative to the page. */
const links = /\]\((?!https?:)([^)#]+)(?:#[^)]*)?\)/g;

/** Files beside a mod.ts, as its tour names them. */
const beside = /`([a-z_0-9/]+\.ts)`/g;

/** The files of bench that its index omits. */
export function checkBenchIndex(project: Project): readonly Violation[] {
  const index = project.get("bench/README.md") ?? "";
  return [...project.keys()]
    .filter((path) => /^bench\/\w+\.(ts|sh)$/.test(path) && !index.includes(`](${posix.basename(path)})`))
    .map((path) => `${path}: bench/README.md does not list this file`);
}

/** Every path that a page or a tour names and that does not exist. */
export function checkPages(project: Project): readonly Violation[] {
  const there = new Set([...project.keys()].flatMap((path) => [path, ...foldersOf(path)]));
  return [...project].flatMap(([page, text]) => {
    const isTour = posix.basename(page) === "mod.ts";
    if (!isTour && !pages.test(page)) return [];
    return text.split("\n").flatMap((line, index) => {
      const neighbours = [...line.matchAll(beside)].map(([, name = ""]) => posix.join(posix.dirname(page), name));
      const linked = [...line.matchAll(links)].map(([, target = ""]) => posix.join(posix.dirname(page), target));
      const named = [...line.replaceAll(links, "]").matchAll(fromRoot)].map(([path]) => path);
      const missing = (isTour ? [...neighbours, ...named] : [...linked, ...named]).filter((path) => !there.has(path));
      return [
        ...missing.map((path) => `names a file that does not exist: ${path}`),
        ...brokenAnchors(project, page, line).map((link) => `links to a heading that does not exist: ${link}`),
      ].map((problem) => `${page}:${index + 1}: ${problem}`);
    });
  });
}

function brokenAnchors(project: Project, page: string, line: string): readonly string[] {
  return [...line.matchAll(/\]\((?!https?:)([^)#]+\.md)?#([^)]+)\)/g)].flatMap(([, target, anchor]) => {
    const path = target === undefined ? page : posix.join(posix.dirname(page), target);
    const headings = project.get(path)?.match(/(?<=^#+ ).*/gm) ?? [];
    const anchors = headings.map((text) =>
      text
        .toLowerCase()
        .replaceAll(/[^\w -]/g, "")
        .replaceAll(" ", "-"),
    );
    return anchors.includes(anchor) ? [] : [`${path}#${anchor}`];
  });
}

function foldersOf(path: string): readonly string[] {
  const parts = path.split("/").slice(0, -1);
  return parts.map((_, at) => parts.slice(0, at + 1).join("/"));
}
