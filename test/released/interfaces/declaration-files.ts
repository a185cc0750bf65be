/** Reads the declarations, imports and exports of a build's declaration files. */
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { parseSync } from 'rolldown/utils';

/** A node of a TypeScript ESTree. */
export interface Node {
  readonly type: string;
  readonly range: readonly [start: number, end: number];
  readonly [field: string]: unknown;
}

export interface Named extends Node {
  readonly name: string;
}

/** A name that is declared in a file, or in a package that is not inspected. */
export interface Declared {
  readonly file: string;
  readonly name: string;
}

interface DeclarationFile {
  readonly text: string;
  readonly comments: readonly Node[];
  /** Several declarations of one name are overloads. */
  readonly declarations: ReadonlyMap<string, readonly Node[]>;
  readonly imports: ReadonlyMap<string, Declared>;
  /** The files of `import * as`, by their local names. */
  readonly namespaces: ReadonlyMap<string, string>;
  readonly exports: ReadonlyMap<string, Declared>;
  /** The targets of `export *`. */
  readonly passedOn: readonly string[];
}

/** Files are identified by absolute path, and packages by name. */
const isFile = (name: string): boolean => name.startsWith('/');

/** Parses TypeScript. The extension of `path` selects the dialect. */
export function syntaxOf(path: string, text: string): { program: Node; comments: Node[] } {
  const { program, comments, errors } = parseSync(path, text, { range: true, preserveParens: false });
  if (errors.length > 0) throw new Error(`cannot parse ${path}: ${errors[0]?.message}`);
  return {
    program: program as unknown as Node,
    comments: comments.map(({ type, start, end }) => ({ type, range: [start, end] })),
  };
}

/** The direct children of a node. */
export const childrenOf = (node: Node): Node[] =>
  Object.values(node)
    .flat()
    .filter((value): value is Node => typeof value === 'object' && value !== null && 'range' in value);

/** A cache of parsed declaration files. */
export class DeclarationFiles {
  readonly #files = new Map<string, DeclarationFile>();
  readonly #exports = new Map<string, ReadonlyMap<string, Declared>>();
  readonly #read: (path: string) => string;

  constructor(read = (path: string): string => readFileSync(path, 'utf8')) {
    this.#read = read;
  }

  file(path: string): DeclarationFile {
    const known = this.#files.get(path) ?? parse(path, this.#read(path));
    this.#files.set(path, known);
    return known;
  }

  /** The statements that declare a name. Empty for a name from a package. */
  nodesOf({ file, name }: Declared): readonly Node[] {
    return isFile(file) ? (this.file(file).declarations.get(name) ?? []) : [];
  }

  /** The names of an interface's own fields. */
  fieldsOf(declared: Declared): string[] {
    const [declaration] = this.nodesOf(declared);
    const { body = [] } = (declaration?.['body'] ?? {}) as { body?: readonly { key: Named }[] };
    return body.map(({ key }) => key.name);
  }

  /** Finds the declaration of a name that a file uses. Returns null for type parameters and globals. */
  resolve(path: string, name: string): Declared | null {
    const { declarations, imports } = this.file(path);
    if (declarations.has(name)) return { file: path, name };
    const imported = imports.get(name);
    return imported === undefined ? null : this.#exported(imported);
  }

  /** Finds the declaration of `namespace.name`. Returns null unless the file imports that namespace. */
  resolveIn(path: string, namespace: string, name: string): Declared | null {
    const file = this.file(path).namespaces.get(namespace);
    return file === undefined ? null : this.#exported({ file, name });
  }

  /** The exports of a file, in source order. */
  exportsOf(path: string): ReadonlyMap<string, Declared> {
    const known = this.#exports.get(path);
    if (known !== undefined) return known;
    const { exports, passedOn } = this.file(path);
    const found = new Map([
      ...passedOn.flatMap((other) => [...this.exportsOf(other)]),
      ...[...exports].map(([name, declared]) => [name, this.#exported(declared, path)] as const),
    ]);
    this.#exports.set(path, found);
    return found;
  }

  #exported({ file, name }: Declared, from?: string): Declared {
    if (!isFile(file)) return { file, name };
    const found = file === from ? this.resolve(file, name) : this.exportsOf(file).get(name);
    if (found === undefined || found === null) throw new Error(`${file} has no ${name}`);
    return found;
  }
}

function parse(path: string, text: string): DeclarationFile {
  const { program, comments } = syntaxOf(path, text);
  const pathOf = ({ value }: { value: string }): string =>
    value.startsWith('.') ? join(dirname(path), value.replace(/(\.d)?\.[jt]s$/, '.d.ts')) : value;
  const declarations = new Map<string, Node[]>();
  const imports = new Map<string, Declared>();
  const namespaces = new Map<string, string>();
  const exports = new Map<string, Declared>();
  const passedOn: string[] = [];
  for (const statement of program['body'] as Node[]) {
    const source = statement['source'] as { value: string } | null | undefined;
    const from = source ? pathOf(source) : path;
    const specifiers = (statement['specifiers'] ?? []) as (Node & Record<string, Named>)[];
    if (statement.type === 'ExportAllDeclaration') passedOn.push(from);
    for (const { type, local, imported, exported } of specifiers) {
      if (type === 'ImportNamespaceSpecifier') namespaces.set(local?.name ?? '', from);
      else if (exported !== undefined) exports.set(exported.name, { file: from, name: local?.name ?? '' });
      else imports.set(local?.name ?? '', { file: from, name: imported?.name ?? 'default' });
    }
    const isExported = statement.type === 'ExportNamedDeclaration';
    const declaration = (isExported ? statement['declaration'] : statement) as Node | null;
    for (const name of declaration === null ? [] : namesOf(declaration)) {
      declarations.set(name, [...(declarations.get(name) ?? []), declaration as Node]);
      if (isExported) exports.set(name, { file: path, name });
    }
  }
  return { text, comments, declarations, imports, namespaces, exports, passedOn };
}

function namesOf(declaration: Node): string[] {
  if (declaration.type === 'VariableDeclaration')
    return (declaration['declarations'] as { id: Named }[]).map(({ id }) => id.name);
  const id = declaration['id'] as Named | null | undefined;
  return id ? [id.name] : [];
}
