/** Inserts the counters of meter.ts into source text. Line numbers do not change. */
import ts from "typescript";

export function instrumented(text: string): string {
  const insertions: { readonly at: number; readonly text: string }[] = [];
  const file = ts.createSourceFile("source.ts", text, ts.ScriptTarget.Latest);
  const visit = (node: ts.Node, parent: ts.Node): void => {
    const [before, after] = wrapperOf(node, parent) ?? [];
    const isBlock = ts.isBlock(node);
    if (before !== undefined) insertions.push({ at: node.getStart(file) + (isBlock ? 1 : 0), text: before });
    node.forEachChild((child) => visit(child, node));
    if (after !== undefined) insertions.push({ at: node.end, text: after });
  };
  visit(file, file);
  const parts = insertions.map(({ at, text: added }, index) => text.slice(insertions[index - 1]?.at ?? 0, at) + added);
  return `const { countSteps, countSpread } = globalThis;${parts.join("")}` + text.slice(insertions.at(-1)?.at ?? 0);
}

/** The text to insert before and after `node`, if it is the body of a function or a loop, or is spread. */
function wrapperOf(node: ts.Node, parent: ts.Node): readonly [string, string] | null {
  if (ts.isSpreadElement(parent)) return ["countSpread(", ")"];
  const isLoop = ts.isIterationStatement(parent, false) && parent.statement === node;
  const isFunction = ts.isFunctionLike(parent) && "body" in parent && parent.body === node;
  if (!isLoop && !isFunction) return null;
  if (ts.isBlock(node)) return ["countSteps(1);", ""];
  return isLoop ? ["{countSteps(1);", "}"] : ["(countSteps(1),", ")"];
}
