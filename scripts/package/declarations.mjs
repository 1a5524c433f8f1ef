/**
 * Writes the type declarations. The compiler declares every module, and most of that is internal, so only the statements
 * that the entry points refer to are kept. They go beside the CommonJS copy, and the ES modules re-export them, so that
 * a class has one type in a program that mixes both module kinds.
 */
import { readFileSync } from "node:fs";
import { join, posix } from "node:path";
import ts from "typescript";
import { libraryEntries, root, write } from "./settings.mjs";

/** Stands for every export of a module. */
const all = "*";
const zodTypes = "src/zod_types.ts";

/** `compiled` is the folder with the declarations of all modules. */
export function writeDeclarations(compiled, out) {
  const modules = new Modules(compiled);
  for (const entry of libraryEntries) modules.keepExport(entry, all);
  const declarationOf = (path) => path.replace(/\.ts$/, ".d.ts");
  for (const [path, text] of modules.texts()) {
    const head = libraryEntries.includes(path) ? '/// <reference lib="esnext.disposable" />\n' : ""; // for `using`
    write(join(out, "cjs", declarationOf(path)), head + text);
  }
  write(join(out, "cjs", declarationOf(zodTypes)), readFileSync(join(root, "scripts/package/zod_types.d.mts")));
  for (const entry of libraryEntries)
    write(join(out, declarationOf(entry)), `export * from "../cjs/${entry.replace(/\.ts$/, ".js")}";\n`);
}

/** Follows names through the declarations. It ignores scopes, so it may keep too much, but never too little. */
class Modules {
  #byPath = new Map();

  constructor(compiled) {
    this.compiled = compiled;
  }

  /** Keeps the export `name` of the module `path`. */
  keepExport(path, name) {
    const module = this.#open(path);
    if (!addNew(module.exported, name)) return;
    for (const statement of module.file.statements) {
      if (ts.isExportDeclaration(statement)) this.#keepReexport(module, statement, name);
      else if (isExported(statement)) {
        for (const declared of namesOf(statement))
          if ([all, declared].includes(name)) this.#keepLocal(module, declared);
      }
    }
  }

  /** The path and the remaining text of each module. */
  texts() {
    return [...this.#byPath.values()]
      .filter(({ kept }) => kept.size > 0)
      .map(({ path, file, kept }) => {
        const text = file.statements.map((statement) => textOf(statement, kept)).join("");
        const zod = posix.relative(posix.dirname(path), zodTypes);
        const portable = text.replaceAll('"zod"', `"./${zod}"`).replace(/(["'])(\.{1,2}\/[^"']+)\.ts\1/g, '"$2.js"');
        return [path, `${portable.replace(/^(?: {4})+/gm, (indent) => "\t".repeat(indent.length / 4))}\nexport {};\n`];
      });
  }

  #open(path) {
    if (!this.#byPath.has(path)) {
      const text = readFileSync(join(this.compiled, path.replace(/\.ts$/, ".d.ts")), "utf8");
      const file = ts.createSourceFile(path, text, ts.ScriptTarget.Latest, true);
      this.#byPath.set(path, { path, file, kept: new Set(), exported: new Set(), locals: new Set() });
    }
    return this.#byPath.get(path);
  }

  #keepImported({ path }, { text: specifier }, name) {
    if (specifier.startsWith(".")) this.keepExport(posix.join(posix.dirname(path), specifier), name);
    else if (specifier !== "zod" && !specifier.startsWith("node:"))
      throw new Error(`the public types in ${path} need the package ${specifier}, which users do not have`);
  }

  #keepReexport(module, statement, name) {
    const { exportClause: clause, moduleSpecifier: from } = statement;
    if (clause === undefined) {
      const target = posix.join(posix.dirname(module.path), from.text);
      if (name !== all && !this.#exports(target, name)) return;
      module.kept.add(statement);
      this.keepExport(target, name);
      return;
    }
    for (const element of clause.elements.filter((element) => [all, element.name.text].includes(name))) {
      module.kept.add(element);
      const original = (element.propertyName ?? element.name).text;
      if (from === undefined) this.#keepLocal(module, original);
      else this.#keepImported(module, from, original);
    }
  }

  #exports(path, name) {
    return this.#open(path).file.statements.some((statement) => {
      if (!ts.isExportDeclaration(statement)) return isExported(statement) && namesOf(statement).includes(name);
      if (statement.exportClause !== undefined) return listOf(statement).some((element) => element.name.text === name);
      return this.#exports(posix.join(posix.dirname(path), statement.moduleSpecifier.text), name);
    });
  }

  /** Keeps the statements or the import that declare `name` in `module`. */
  #keepLocal(module, name) {
    if (!addNew(module.locals, name)) return;
    for (const statement of module.file.statements) {
      if (ts.isImportDeclaration(statement)) {
        const bindings = statement.importClause?.namedBindings;
        const element = listOf(statement)?.find((element) => element.name.text === name);
        const isWhole = [statement.importClause?.name, bindings?.name].some((whole) => whole?.text === name);
        if (element === undefined && !isWhole) continue;
        module.kept.add(element ?? statement);
        this.#keepImported(module, statement.moduleSpecifier, isWhole ? all : (element.propertyName?.text ?? name));
      } else if (namesOf(statement).includes(name) && addNew(module.kept, statement)) {
        this.#keepReferences(module, statement);
      }
    }
  }

  #keepReferences(module, node) {
    if (ts.isImportTypeNode(node)) {
      this.#keepImported(
        module,
        node.argument.literal,
        node.qualifier?.getFirstToken()?.text ?? node.qualifier?.text ?? all,
      );
    } else if (ts.isIdentifier(node) && node.parent.name !== node) this.#keepLocal(module, node.text);
    node.forEachChild((child) => this.#keepReferences(module, child));
  }
}

function textOf(statement, kept) {
  if (kept.has(statement)) return statement.getFullText();
  const list = listOf(statement)?.filter((element) => kept.has(element)) ?? [];
  if (list.length === 0) return "";
  return `\n${statement.getText().replace(/\{[^]*\}/, () => `{ ${list.map((name) => name.getText()).join(", ")} }`)}`;
}

/** The names in the braces of an import or an export. */
function listOf(statement) {
  return (statement.importClause?.namedBindings ?? statement.exportClause)?.elements;
}

function namesOf(statement) {
  const declarations = ts.isVariableStatement(statement) ? statement.declarationList.declarations : [statement];
  return declarations.flatMap(({ name }) => name?.text ?? []);
}

function isExported({ modifiers = [] }) {
  return modifiers.some(({ kind }) => kind === ts.SyntaxKind.ExportKeyword);
}

/** Whether `value` was new. */
function addNew(set, value) {
  return !set.has(value) && Boolean(set.add(value));
}
