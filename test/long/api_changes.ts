/**
 * Finds the changes between two versions of a module's declarations that can break a caller. The compiler's own
 * assignability is too lenient for that: it accepts a narrowed method argument and the removal of an optional field.
 */
import ts from "typescript";

/** Who creates a value: the caller, the library, or either, as for an exported type by itself. */
type Origin = "caller" | "library" | "either";

const opposite = { caller: "library", library: "caller", either: "either" } as const;

/** Both files must belong to `program`. Each line names a path from an export, and what happened to it. */
export function breakingChanges(program: ts.Program, files: { released: string; current: string }): readonly string[] {
  const checker = program.getTypeChecker();
  const exportsOf = (path: string): ReadonlyMap<string, ts.Symbol> => {
    const file = program.getSourceFile(path);
    const module = file && checker.getSymbolAtLocation(file);
    if (module === undefined) throw new Error(`${path} is not a module of the program`);
    return new Map(checker.getExportsOfModule(module).map((symbol) => [symbol.name, symbol]));
  };
  const targetOf = (symbol: ts.Symbol) =>
    symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol;
  const isValue = (symbol: ts.Symbol): boolean =>
    (targetOf(symbol).flags & ts.SymbolFlags.Value) !== 0 &&
    !symbol.declarations?.some(ts.isTypeOnlyImportOrExportDeclaration);
  const comparison = new Comparison(program);
  const current = exportsOf(files.current);
  return [...exportsOf(files.released)].flatMap(([name, old]) => {
    const now = current.get(name);
    if (now === undefined) return `${name}: was removed`;
    if (isValue(old) && !isValue(now)) return `${name}: is no longer a value`;
    const [before, after] = [targetOf(old), targetOf(now)];
    const asValue = isValue(old)
      ? comparison.types(checker.getTypeOfSymbol(before), checker.getTypeOfSymbol(after), "library")
      : [];
    const asType =
      before.flags & ts.SymbolFlags.Type
        ? comparison.types(checker.getDeclaredTypeOfSymbol(before), checker.getDeclaredTypeOfSymbol(after), "either")
        : [];
    return under(name, [...new Set([...asValue, ...asType])]);
  });
}

function under(path: string, changes: readonly string[]): readonly string[] {
  return changes.map((change) => path + change);
}

/** A field of another type counts twice, because it is often the tag of another member of a union. */
function distanceOf(changes: readonly string[]): number {
  return changes.length + changes.filter((change) => change.includes(" became ")).length;
}

class Comparison {
  private readonly checker: ts.TypeChecker;
  private readonly results = new Map<ts.Type, Map<ts.Type, Partial<Record<Origin, readonly string[]>>>>();

  constructor(private readonly program: ts.Program) {
    this.checker = program.getTypeChecker();
  }

  types(old: ts.Type, now: ts.Type, origin: Origin): readonly string[] {
    // The compiler treats a name that it cannot resolve as `any`, which would hide every change.
    if ([old, now].some((type) => "intrinsicName" in type && /^(error|unresolved)$/.test(String(type.intrinsicName))))
      return [": has a type that cannot be resolved"];
    if (old === now) return [];
    const pairs = this.results.get(old) ?? new Map();
    const known = pairs.get(now) ?? {};
    this.results.set(old, pairs.set(now, known));
    if (known[origin] !== undefined) return known[origin];
    known[origin] = []; // ends the recursion of recursive types
    return (known[origin] = this.compare(old, now, origin));
  }

  private compare(old: ts.Type, now: ts.Type, origin: Origin): readonly string[] {
    const { checker } = this;
    if (old.isUnion() || now.isUnion()) return this.unions(old, now, origin);
    if (old.isTypeParameter() && now.isTypeParameter()) {
      const [before, after] = [old, now].map(
        (type) => checker.getBaseConstraintOfType(type) ?? checker.getUnknownType(),
      );
      return this.types(before, after, "either");
    }
    const changed = (): string[] => [`: ${this.text(old)} became ${this.text(now)}`];
    if ((old.flags | now.flags) & ts.TypeFlags.Instantiable) return this.text(old) === this.text(now) ? [] : changed();
    if (!(old.flags & ts.TypeFlags.StructuredType && now.flags & ts.TypeFlags.StructuredType)) {
      const isNarrowed = !checker.isTypeAssignableTo(old, now);
      return isNarrowed || (origin === "library" && !checker.isTypeAssignableTo(now, old)) ? changed() : [];
    }
    if (this.isBuiltIn(old) && this.isBuiltIn(now)) {
      const [source, target] = origin === "library" ? [now, old] : [old, now];
      const isSameKind =
        old.target === now.target || (source.symbol?.name === "Array" && target.symbol?.name === "ReadonlyArray");
      if (!isSameKind) return checker.isTypeAssignableTo(source, target) ? [] : changed();
      const [before, after] = [old, now].map((type) =>
        checker.getTypeArguments(type).slice(0, type.target.typeParameters?.length ?? 0),
      );
      return before.flatMap((type, at) => under(`<${at}>`, this.types(type, after[at], origin)));
    }
    return [...this.properties(old, now, origin), ...this.signatures(old, now, origin)];
  }

  /** No member may disappear. The library may produce new string literals, such as error codes, but no other new member. */
  private unions(old: ts.Type, now: ts.Type, origin: Origin): readonly string[] {
    const [before, after] = [old, now].map((type) => (type.isUnion() ? type.types : [type]));
    const lost = before.flatMap((member) => {
      const attempts = after.map((other) => this.types(member, other, origin));
      if (attempts.some((changes) => changes.length === 0)) return [];
      const [closest] = attempts
        .filter((changes) => !changes[0].startsWith(":"))
        .toSorted((a, b) => distanceOf(a) - distanceOf(b));
      return closest ?? `: no longer includes ${this.text(member)}`;
    });
    if (origin !== "library" || lost.length > 0) return lost;
    const isKnown = (member: ts.Type): boolean =>
      before.some(
        (other) =>
          (other.isStringLiteral() && member.isStringLiteral()) || this.types(other, member, origin).length === 0,
      );
    return after.filter((member) => !isKnown(member)).map((member) => `: may now be ${this.text(member)}`);
  }

  private properties(old: ts.Type, now: ts.Type, origin: Origin): readonly string[] {
    const { checker } = this;
    const [before, after] = [old, now].map(
      (type) =>
        new Map(
          checker
            .getPropertiesOfType(type)
            .filter(isPublic)
            .map((field) => [field.escapedName, field]),
        ),
    );
    const changed = [...before].flatMap(([key, field]) => {
      if (field.getJsDocTags().some(({ name }) => name === "internal")) return [];
      const other = after.get(key);
      const changes = other
        ? this.types(checker.getTypeOfSymbol(field), checker.getTypeOfSymbol(other), origin)
        : [": was removed"];
      return under(`.${checker.symbolToString(field)}`, changes);
    });
    const indexed = checker.getIndexInfosOfType(old).flatMap(({ keyType, type }) => {
      const other = checker.getIndexInfosOfType(now).find((info) => info.keyType === keyType);
      return under(`[${this.text(keyType)}]`, other ? this.types(type, other.type, origin) : [": was removed"]);
    });
    const isRequired = (field?: ts.Symbol): boolean => field !== undefined && !(field.flags & ts.SymbolFlags.Optional);
    // A test double builds any exported type, except a class with private members.
    const canBeBuilt = origin !== "library" && checker.getPropertiesOfType(old).every(isPublic);
    const required = canBeBuilt
      ? [...after].filter(([key, field]) => isRequired(field) && !isRequired(before.get(key)))
      : [];
    return [...changed, ...indexed, ...required.map(([, field]) => `.${field.name}: is now required`)];
  }

  /** Each released overload needs a current overload that covers it. */
  private signatures(old: ts.Type, now: ts.Type, origin: Origin): readonly string[] {
    return [ts.SignatureKind.Call, ts.SignatureKind.Construct].flatMap((kind) =>
      this.checker.getSignaturesOfType(old, kind).flatMap((signature) => {
        const attempts = this.checker
          .getSignaturesOfType(now, kind)
          .map((other) => this.signature(signature, other, origin));
        return attempts.toSorted((a, b) => a.length - b.length)[0] ?? ["(): was removed"];
      }),
    );
  }

  private signature(old: ts.Signature, now: ts.Signature, origin: Origin): readonly string[] {
    const { checker } = this;
    // The compiler lets a program's method take a narrower argument than its type declares, but not a program's function.
    const isFunction = now.declaration !== undefined && ts.isFunctionTypeNode(now.declaration);
    const origins: readonly Origin[] = origin === "either" && isFunction ? ["either", "library"] : [opposite[origin]];
    const changed = old.parameters.flatMap((parameter, at) => {
      const other = now.parameters[at];
      const changes = other
        ? origins.flatMap((each) =>
            this.types(checker.getTypeOfSymbol(parameter), checker.getTypeOfSymbol(other), each),
          )
        : [": was removed"];
      return under(`(${parameter.name})`, changes);
    });
    const isRequired = (parameter?: ts.Symbol): boolean => {
      const node = parameter?.valueDeclaration;
      return node !== undefined && ts.isParameter(node) && !checker.isOptionalParameter(node) && !node.dotDotDotToken;
    };
    const required =
      origin === "library"
        ? now.parameters.filter((parameter, at) => isRequired(parameter) && !isRequired(old.parameters[at]))
        : [];
    const result = old.getReturnType();
    const returned =
      origin === "library" && result.flags & ts.TypeFlags.Void ? [] : this.types(result, now.getReturnType(), origin);
    return [...changed, ...required.map(({ name }) => `(${name}): is now required`), ...under("()", returned)];
  }

  /** Arrays, promises and other generic types of the language. */
  private isBuiltIn(type: ts.Type): type is ts.TypeReference {
    if (!((type as ts.ObjectType).objectFlags & ts.ObjectFlags.Reference)) return false;
    const file = type.symbol?.declarations?.[0]?.getSourceFile();
    return file === undefined || this.program.isSourceFileDefaultLibrary(file);
  }

  private text(type: ts.Type): string {
    return this.checker.typeToString(type);
  }
}

function isPublic({ valueDeclaration, name }: ts.Symbol): boolean {
  const flags = valueDeclaration === undefined ? 0 : ts.getCombinedModifierFlags(valueDeclaration);
  return !(flags & ts.ModifierFlags.NonPublicAccessibilityModifier) && !name.startsWith("#");
}

/** A program of declaration files, with the global `types` that are installed in `root`. */
export function programOf(root: string, files: readonly string[], types = ["node"]): ts.Program {
  const json = {
    strict: true,
    exactOptionalPropertyTypes: true,
    module: "preserve",
    target: "esnext",
    lib: ["esnext"],
    types,
  };
  const { options } = ts.convertCompilerOptionsFromJson({ ...json, typeRoots: ["node_modules/@types"] }, root);
  return ts.createProgram(files, options);
}
