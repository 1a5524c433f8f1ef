/**
 * The layout of the library's reference: one page for each entry point, one heading for each symbol and each method, and
 * one table row for each property. Headings are qualified (`Client.lock()`), so their anchors do not depend on order.
 */
import {
  type Comment,
  DeclarationReflection,
  makeRecursiveVisitor,
  type PageDefinition,
  PageKind,
  type ProjectReflection,
  type Reflection,
  ReflectionKind,
  type SignatureReflection,
  type SomeType,
} from "typedoc";
import {
  type MarkdownPageEvent,
  MarkdownTheme,
  type MarkdownThemeContext,
  ModuleRouter,
} from "typedoc-plugin-markdown";
import { entryPointNamed, entryPoints } from "./entry_points.ts";
import { commentOf } from "./model.ts";

const notice = "<!-- Made by scripts/generate_library_docs.ts from the declarations and their comments. -->";
const columnsMax = 110;

export class LibraryRouter extends ModuleRouter {
  override buildPages(project: ProjectReflection): PageDefinition[] {
    const pages: PageDefinition[] = [{ kind: PageKind.Reflection, model: project, url: "README.md" }];
    this.fullUrls.set(project, "README.md");
    for (const module of project.children ?? []) {
      const url = `${entryPointNamed(module.name).page}.md`;
      pages.push({ kind: PageKind.Reflection, model: module, url });
      this.fullUrls.set(module, url);
      for (const symbol of symbolsOf(module)) {
        this.place(symbol, url, symbol);
        for (const member of symbol.children ?? []) this.place(member, url, isMethod(member) ? member : symbol);
      }
    }
    return pages;
  }

  /** Links to `target` lead to the heading of `section`. */
  private place(target: DeclarationReflection, url: string, section: DeclarationReflection): void {
    const anchor = titleOf(section)
      .toLowerCase()
      .replaceAll(/[^\w -]/g, "")
      .replaceAll(" ", "-");
    if (target === section && [...this.fullUrls.values()].includes(`${url}#${anchor}`))
      throw new Error(`Two headings of ${url} have the anchor ${anchor}`);
    for (const each of [target, ...target.getAllSignatures()]) {
      this.fullUrls.set(each, `${url}#${anchor}`);
      this.anchors.set(each, anchor);
    }
  }
}

export class LibraryTheme extends MarkdownTheme {
  override render(page: MarkdownPageEvent): string {
    const { model } = page;
    if (!(model instanceof DeclarationReflection)) return `${entryPage()}\n`;
    return `${new ModulePage(this.getRenderContext(page as MarkdownPageEvent<Reflection>), model).text()}\n`;
  }
}

function entryPage(): string {
  const rows = entryPoints.map(({ name, page, purpose }) => `| [\`${name}\`](${page}.md) | ${purpose} |`);
  return paragraphs(
    "# Library reference",
    notice,
    "These pages list every function, method, option and type of the npm package. Your editor shows the same comments.\n" +
      "To learn the library, begin with [the library guide](../../guides/library.md).",
    ["| Import from | To |", "|---|---|", ...rows].join("\n"),
    "A name that ends in `?` is optional. Each entry point exports every type that its signatures mention.",
  );
}

class ModulePage {
  constructor(
    private readonly context: MarkdownThemeContext,
    private readonly module: DeclarationReflection,
  ) {}

  text(): string {
    const { name, introduction, first } = entryPointNamed(this.module.name);
    const rank = (symbol: DeclarationReflection): number =>
      first.includes(symbol.name) ? first.indexOf(symbol.name) : first.length;
    const symbols = symbolsOf(this.module).toSorted((a, b) => rank(a) - rank(b) || a.name.localeCompare(b.name, "en"));
    const functions = symbols.filter((symbol) => symbol.kindOf(ReflectionKind.Function | ReflectionKind.Variable));
    const types = symbols.filter((symbol) => !functions.includes(symbol));
    const main = types.filter((symbol) => first.includes(symbol.name) || symbol.children?.some(isMethod) === true);
    const isError = (symbol: DeclarationReflection): boolean => symbol.name.endsWith("Error");
    const groups: readonly (readonly [string, readonly DeclarationReflection[]])[] = [
      ["Functions and constants", functions],
      ["Main types", main.filter((symbol) => !isError(symbol))],
      ["Errors", types.filter(isError)],
      ["Other types", types.filter((symbol) => !main.includes(symbol) && !isError(symbol))],
    ];
    const filled = groups.filter(([, members]) => members.length > 0);
    return paragraphs(
      `# The entry point ${name}`,
      notice,
      introduction,
      filled.map(([title, members]) => `- ${title}: ${this.links(members)}`).join("\n"),
      this.reexports(),
      ...filled.flatMap(([title, members]) => [`## ${title}`, ...members.map((symbol) => this.symbol(symbol))]),
    );
  }

  /** The symbols of other modules, unless all of them are exported. */
  private reexports(): string {
    const targets = (this.module.children ?? []).flatMap((each) =>
      each.isReference() ? [each.getTargetReflectionDeep()] : [],
    );
    return this.module.name === "proa" || targets.length === 0 ? "" : `Also exports ${this.links(targets)}.`;
  }

  private symbol(symbol: DeclarationReflection): string {
    if (symbol.signatures !== undefined) return paragraphs(`### ${titleOf(symbol)}`, this.signatures(symbol));
    const methods = symbol.children?.filter(isMethod) ?? [];
    const parents = symbol.extendedTypes?.map((type) => this.type(type)) ?? [];
    const definition = definitionOf(symbol);
    return paragraphs(
      `### ${titleOf(symbol)}`,
      definition === null ? "" : code(definition),
      this.comment(symbol.comment),
      parents.length === 0 ? "" : `Extends ${parents.join(", ")}.`,
      this.notes(symbol.type),
      this.related([symbol.type], symbol),
      this.properties(symbol.children?.filter((member) => !isMethod(member)) ?? []),
      methods.length > 3 ? `Methods: ${this.links(methods)}.` : "",
      ...methods.flatMap((method) => [`#### ${titleOf(method)}`, this.signatures(method)]),
    );
  }

  /** Overloads that share a comment share a block. */
  private signatures(owner: DeclarationReflection): string {
    const signatures = owner.signatures ?? [];
    const blocks: { readonly lines: string[]; readonly comment: string }[] = [];
    for (const signature of signatures) {
      const comment = this.comment(signature.comment ?? owner.comment);
      if (blocks.length === 0 || (comment !== "" && comment !== blocks.at(-1)?.comment))
        blocks.push({ lines: [], comment });
      blocks.at(-1)?.lines.push(signatureText(signature));
    }
    const types = signatures.flatMap(typesOf);
    return paragraphs(
      ...blocks.flatMap(({ lines, comment }) => [code(lines.join("\n")), comment]),
      ...types.map((type) => this.notes(type)),
      this.related(types, owner.parent),
    );
  }

  private properties(properties: readonly DeclarationReflection[]): string {
    const requiredFirst = properties.toSorted((a, b) => Number(a.flags.isOptional) - Number(b.flags.isOptional));
    const rows = requiredFirst.map((property) => {
      const type =
        property.signatures === undefined
          ? this.type(property.type ?? property.getSignature?.type)
          : this.context.partials.functionType(property.signatures);
      const cells = [
        `\`${property.name}${property.flags.isOptional ? "?" : ""}\``,
        type,
        this.comment(commentOf(property)),
      ];
      return `| ${cells.map((cell) => cell.replaceAll(/\s+/g, " ").replaceAll(/(?<!\\)\|/g, "\\|")).join(" | ")} |`;
    });
    return rows.length === 0 ? "" : ["| Property | Type | Description |", "|---|---|---|", ...rows].join("\n");
  }

  /** The comments inside the definition of a type, which its block omits. */
  private notes(type: SomeType | undefined): string {
    const notes: string[] = [];
    const visitor = makeRecursiveVisitor({
      union: ({ types, elementSummaries }) => {
        for (const [at, parts] of (elementSummaries ?? []).entries()) {
          const name = labelOf(types[at]);
          if (parts.length > 0) notes.push(`- \`${name}\`: ${this.context.helpers.getCommentParts(parts)}`);
        }
      },
      reflection: ({ declaration }) => {
        for (const { name, comment } of declaration.children ?? [])
          if (comment !== undefined) notes.push(`- \`${name}\`: ${this.comment(comment)}`);
      },
    });
    type?.visit(visitor);
    return notes.join("\n");
  }

  /** A block of code cannot hold links, so a line after it links the types that it names. */
  private related(types: readonly (SomeType | undefined)[], self: Reflection | undefined): string {
    const found = new Set<Reflection>();
    const visitor = makeRecursiveVisitor({
      reference: ({ reflection }) => {
        if (reflection !== undefined && reflection !== self && this.context.router.hasUrl(reflection))
          found.add(reflection);
      },
      reflection: ({ declaration }) => {
        for (const member of declaration.children ?? []) member.type?.visit(visitor);
        for (const signature of declaration.signatures ?? [])
          for (const type of typesOf(signature)) type?.visit(visitor);
      },
    });
    for (const type of types) type?.visit(visitor);
    return found.size === 0 ? "" : `Types: ${this.links([...found])}.`;
  }

  private type(type: SomeType | undefined): string {
    return this.context.partials.someType(type);
  }

  /** Sets links to symbols as code, and turns the paths of the manual's pages into links. */
  private comment(comment: Comment | undefined): string {
    const parts = (comment?.summary ?? []).map((part) =>
      part.kind === "inline-tag" ? { ...part, tag: "@linkcode" as const } : part,
    );
    const text = this.context.helpers.getCommentParts(parts).trim();
    return text.replaceAll(/\bdocs\/([\w/]+\.md(?:#[\w-]+)?)/g, "[$1](../../$1)");
  }

  private links(targets: readonly Reflection[]): string {
    return targets.map((target) => `[\`${nameOf(target)}\`](${this.context.urlTo(target)})`).join(", ");
  }
}

function symbolsOf(module: DeclarationReflection): readonly DeclarationReflection[] {
  return module.children?.filter((child) => !child.isReference()) ?? [];
}

/** Optional methods are callbacks among options, and stand in the table. */
function isMethod(member: DeclarationReflection): boolean {
  return member.signatures !== undefined && !member.flags.isOptional;
}

function nameOf({ name }: Reflection): string {
  return name.replace(/^\[(\w+)\]$/, "[Symbol.$1]");
}

function titleOf(declaration: DeclarationReflection): string {
  const { parent, signatures } = declaration;
  const name = nameOf(declaration);
  if (parent === undefined) return name;
  if (parent.kindOf(ReflectionKind.Module)) {
    if (signatures !== undefined) return `${name}()`;
    return spellsMethod(declaration) ? `${name} (type)` : name;
  }
  if (declaration.kindOf(ReflectionKind.Constructor)) return `new ${parent.name}()`;
  return `${parent.name}${name.startsWith("[") ? "" : "."}${name}()`;
}

/** Whether the heading of a type would have the anchor of a method, as with `ReplicaStatus` and `Replica.status()`. */
function spellsMethod({ name, parent }: DeclarationReflection): boolean {
  const owners = parent instanceof DeclarationReflection ? symbolsOf(parent) : [];
  return owners.some((owner) =>
    owner.children?.some(
      (member) => isMethod(member) && `${owner.name}${member.name}`.toLowerCase() === name.toLowerCase(),
    ),
  );
}

/** Names a member of a union by its first field, with the value if that is what tells the members apart. */
function labelOf(member: SomeType | undefined): string {
  const field = member?.type === "reflection" ? member.declaration.children?.[0] : undefined;
  if (field === undefined) return typeText(member);
  return field.type?.type === "literal" ? `${field.name}: ${typeText(field.type)}` : field.name;
}

function typesOf({ parameters = [], type }: SignatureReflection): readonly (SomeType | undefined)[] {
  return [...parameters.map((parameter) => parameter.type), type];
}

function signatureText(signature: SignatureReflection): string {
  const parameters = (signature.parameters ?? []).map(({ name, flags, defaultValue, type }, at, all) => {
    const destructured = at === all.length - 1 ? "options" : "fields";
    const isOptional = flags.isOptional || defaultValue !== undefined;
    return `${flags.isRest ? "..." : ""}${name === "__namedParameters" ? destructured : name}${isOptional ? "?" : ""}: ${typeText(type)}`;
  });
  const isConstructor = signature.kindOf(ReflectionKind.ConstructorSignature);
  const head = `${isConstructor ? "new " : ""}${nameOf(signature)}${typeParametersText(signature)}`;
  const result = isConstructor ? "" : `: ${typeText(signature.type)}`;
  const line = `${head}(${parameters.join(", ")})${result}`;
  if (line.length <= columnsMax) return line;
  return `${head}(\n${parameters.map((each) => `  ${wrapped(each)},\n`).join("")})${result}`;
}

/** Gives each field of a long object parameter its own line. */
function wrapped(parameter: string): string {
  const [, name, fields] = /^(\w+\??): \{ ([^{}]+) \}$/.exec(parameter) ?? [];
  if (fields === undefined || parameter.length <= columnsMax) return parameter;
  return `${name}: {\n    ${fields.replaceAll("; ", ";\n    ")};\n  }`;
}

/** Null if the name and the members of the symbol say everything. */
function definitionOf(symbol: DeclarationReflection): string | null {
  const { type, name } = symbol;
  if (symbol.kindOf(ReflectionKind.Variable)) return `const ${name}: ${typeText(type)}`;
  const head = `${name}${typeParametersText(symbol)}`;
  if (type === undefined) return symbol.typeParameters === undefined ? null : head;
  const line = `type ${head} = ${typeText(type)}`;
  if (line.length <= columnsMax) return line;
  if (type.type !== "union")
    return `type ${head} =\n  ${typeText(type).replaceAll("} | {", "}\n  | {").replace(") & {", ")\n  & {")}`;
  const members = type.types.map(typeText);
  // The checker orders the members of a computed union by their first use anywhere in the program.
  if (type.types.every((each) => each.type === "literal")) members.sort();
  return `type ${head} =${members.map((member) => `\n  | ${member}`).join("")}`;
}

function typeParametersText({ typeParameters }: DeclarationReflection | SignatureReflection): string {
  const texts = typeParameters?.map(
    ({ name, type, default: fallback }) =>
      `${name}${type ? ` extends ${typeText(type)}` : ""}${fallback ? ` = ${typeText(fallback)}` : ""}`,
  );
  return texts === undefined ? "" : `<${texts.join(", ")}>`;
}

function typeText(type: SomeType | undefined): string {
  return type?.toString() ?? "unknown";
}

function code(text: string): string {
  return `\`\`\`ts\n${text}\n\`\`\``;
}

function paragraphs(...texts: readonly string[]): string {
  return texts.filter((text) => text !== "").join("\n\n");
}
