/** Adjusts TypeDoc's model of the library to what a user needs. */
import {
  type Comment,
  type Context,
  type DeclarationReflection,
  type ProjectReflection,
  ReflectionKind,
  type SignatureReflection,
  type SomeType,
  TypeScript as ts,
  UnionType,
} from "typedoc";
import { entryPoints, inferredTypes } from "./entry_points.ts";
import { exportProblems } from "./exports.ts";

/** Names a module as users import it, and checks its exports. */
export function completeModule(context: Context, module: DeclarationReflection): void {
  if (!module.kindOf(ReflectionKind.Module)) return;
  const path = context.getSymbolFromReflection(module)?.declarations?.[0]?.getSourceFile().fileName ?? "";
  const entry = entryPoints.find(({ source }) => path.endsWith(`/${source}`));
  if (entry === undefined) throw new Error(`${path} is not an entry point`);
  module.name = entry.name;
  for (const problem of exportProblems(context.program, path)) context.logger.error(`${entry.name}: ${problem}`);
}

/** Uses the type that the source names. The checker would expand `ErrorCode` to all codes, and `Json` to a zod type. */
export function keepWrittenType(context: Context, property: DeclarationReflection): void {
  const node = context.getSymbolFromReflection(property)?.declarations?.[0];
  if (node === undefined || !(ts.isPropertySignature(node) || ts.isPropertyDeclaration(node))) return;
  if (node.type === undefined) return;
  const type = context.converter.convertType(context.withScope(property), node.type);
  property.type = property.flags.isOptional ? withoutUndefined(type) : type;
}

/** The same for parameters and results. */
export function keepWrittenSignature(context: Context, signature: SignatureReflection, node?: ts.Node): void {
  if (node === undefined || !ts.isFunctionLike(node)) return;
  const convert = (type: ts.TypeNode): SomeType => context.converter.convertType(context.withScope(signature), type);
  if (node.type !== undefined) signature.type = convert(node.type);
  if (node.parameters.length !== signature.parameters?.length) return;
  for (const [at, parameter] of signature.parameters.entries()) {
    const type = node.parameters[at]?.type;
    if (type !== undefined) parameter.type = convert(type);
  }
}

function withoutUndefined(type: SomeType): SomeType {
  if (type.type !== "union") return type;
  const [first, ...others] = type.types.filter((each) => each.type !== "intrinsic" || each.name !== "undefined");
  if (first === undefined) return type;
  return others.length === 0 ? first : new UnionType([first, ...others]);
}

/** Removes the insides of inferred types, and what error classes inherit. An interface lists its inherited options. */
export function prune(project: ProjectReflection): void {
  for (const symbol of symbolsOf(project)) {
    const isInferred = inferredTypes.has(symbol.name);
    if (isInferred) delete symbol.type;
    if (!symbol.kindOf(ReflectionKind.Class)) delete symbol.extendedTypes;
    delete symbol.implementedTypes;
    const isNoise = (member: DeclarationReflection): boolean =>
      symbol.kindOf(ReflectionKind.Class) && (member.inheritedFrom !== undefined || member.name === "name");
    for (const member of symbol.children?.filter((each) => isInferred || isNoise(each)) ?? [])
      project.removeReflection(member);
  }
}

/** The symbols and members that have no comment. */
export function undocumented(project: ProjectReflection): readonly string[] {
  return symbolsOf(project)
    .flatMap((symbol) => [symbol, ...(symbol.children ?? [])])
    .filter((each) => commentOf(each) === undefined)
    .map((each) => each.getFriendlyFullName());
}

export function commentOf(declaration: DeclarationReflection): Comment | undefined {
  return declaration.comment ?? declaration.getAllSignatures().find(({ comment }) => comment)?.comment;
}

function symbolsOf(project: ProjectReflection): readonly DeclarationReflection[] {
  return (project.children ?? []).flatMap((module) => module.children ?? []).filter((each) => !each.isReference());
}
