/** Checks the exports of an entry point, in its sources or in its declarations. It does not check doc comments. */
import ts from "typescript";

/** One line for each type that a program can meet but not import, and for each second name of a declaration. */
export function exportProblems(program: ts.Program, path: string): readonly string[] {
  const checker = program.getTypeChecker();
  const file = program.getSourceFile(path);
  const module = file && checker.getSymbolAtLocation(file);
  if (module === undefined) throw new Error(`${path} is not a module of the program`);
  const exported = checker.getExportsOfModule(module);
  return [...missingTypes(program, exported), ...secondNames(checker, exported)];
}

/** Every exported declaration is searched, so the result is empty only if the exports are complete at any depth. */
function missingTypes(program: ts.Program, exported: readonly ts.Symbol[]): readonly string[] {
  const checker = program.getTypeChecker();
  const importable = new Set(exported.map((symbol) => targetOf(checker, symbol)));
  const problems = exported.flatMap((symbol) => {
    const isTypeOnly = symbol.declarations?.some(ts.isTypeOnlyImportOrExportDeclaration) === true;
    return (targetOf(checker, symbol).declarations ?? [])
      .flatMap((declaration) => typesIn(checker, declaration, isTypeOnly))
      .filter((type) => !importable.has(type) && needsExport(program, type))
      .map((type) => `${symbol.name} mentions ${type.name}, which is not exported`);
  });
  return [...new Set(problems)];
}

/** The named types in the public part of `node`. A class that is exported only as a type has no public constructor. */
function typesIn(checker: ts.TypeChecker, node: ts.Node, isTypeOnly: boolean): readonly ts.Symbol[] {
  // A program sees only the result of a conditional type.
  if (ts.isBlock(node) || ts.isConditionalTypeNode(node) || isHidden(node)) return [];
  const name = typeNameOf(node);
  const symbol = name && checker.getSymbolAtLocation(name);
  const inner = childrenOf(node, isTypeOnly).flatMap((child) => typesIn(checker, child, isTypeOnly));
  return symbol === undefined ? inner : [targetOf(checker, symbol), ...inner];
}

function isHidden(node: ts.Node): boolean {
  const modifiers = ts.canHaveModifiers(node) ? (ts.getModifiers(node) ?? []) : [];
  const isPrivate = modifiers.some(({ kind }) =>
    [ts.SyntaxKind.PrivateKeyword, ts.SyntaxKind.ProtectedKeyword].includes(kind),
  );
  return isPrivate || ts.getJSDocTags(node).some(({ tagName }) => tagName.text === "internal");
}

function typeNameOf(node: ts.Node): ts.Node | undefined {
  if (ts.isTypeReferenceNode(node)) return node.typeName;
  if (ts.isExpressionWithTypeArguments(node)) return node.expression;
  return ts.isImportTypeNode(node) ? node.qualifier : undefined;
}

function childrenOf(node: ts.Node, isTypeOnly: boolean): readonly ts.Node[] {
  if (isTypeOnly && ts.isConstructorDeclaration(node))
    return node.parameters.filter((parameter) => ts.isParameterPropertyDeclaration(parameter, node));
  const children: ts.Node[] = [];
  node.forEachChild((child) => void children.push(child));
  // The last argument of these two names fields, and is not the type of any value.
  return /^(Pick|Omit)$/.test(typeNameOf(node)?.getText() ?? "") ? children.slice(0, -1) : children;
}

/** Global types need no import. A conditional type that is private to its file counts as written in place. */
function needsExport(program: ts.Program, type: ts.Symbol): boolean {
  const [declaration] = type.declarations ?? [];
  if (declaration === undefined || ts.isTypeParameterDeclaration(declaration)) return false;
  const file = declaration.getSourceFile();
  if (program.isSourceFileDefaultLibrary(file) || file.fileName.includes("/@types/node/")) return false;
  const isConditional = ts.isTypeAliasDeclaration(declaration) && ts.isConditionalTypeNode(declaration.type);
  return !isConditional || (ts.getCombinedModifierFlags(declaration) & ts.ModifierFlags.Export) !== 0;
}

function secondNames(checker: ts.TypeChecker, exported: readonly ts.Symbol[]): readonly string[] {
  return [...Map.groupBy(exported, (symbol) => originalOf(checker, symbol)).values()]
    .filter((names) => names.length > 1)
    .map((names) => `${names.map(({ name }) => name).join(" and ")} are the same, so export only one of them`);
}

/** Also follows `type A = B` and `const a = b`. */
function originalOf(checker: ts.TypeChecker, symbol: ts.Symbol): ts.Symbol {
  const target = targetOf(checker, symbol);
  const name = target.declarations?.map(renamedBy).find((each) => each !== undefined);
  const renamed = name && checker.getSymbolAtLocation(name);
  return renamed === undefined ? target : originalOf(checker, renamed);
}

function renamedBy(declaration: ts.Declaration): ts.Node | undefined {
  if (ts.isVariableDeclaration(declaration))
    return declaration.initializer && ts.isIdentifier(declaration.initializer) ? declaration.initializer : undefined;
  if (!ts.isTypeAliasDeclaration(declaration) || !ts.isTypeReferenceNode(declaration.type)) return undefined;
  const { typeName, typeArguments = [] } = declaration.type;
  const parameters = declaration.typeParameters?.map(({ name }) => name.text) ?? [];
  return typeArguments.map((each) => each.getText()).join() === parameters.join() ? typeName : undefined;
}

function targetOf(checker: ts.TypeChecker, symbol: ts.Symbol): ts.Symbol {
  return symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol;
}
