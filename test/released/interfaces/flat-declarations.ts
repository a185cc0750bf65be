/**
 * Rewrites the types of a build's entry points so that two builds can be compared. All declarations that the
 * exports reach go into one file under unique names, and each entry point re-exports some of them.
 *
 * - A class becomes an interface and a constructor constant, because classes with `#private` members are
 *   never compatible between builds.
 * - Methods become properties, because TypeScript checks parameters strictly only for properties.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { childrenOf, DeclarationFiles, type Declared, type Named, type Node } from './declaration-files.ts';

/** The module that holds all declarations. */
export const DECLARATIONS = 'declarations';

/** The module name for an entry point such as `kvraft/client`, or `index` for the package root. */
export const moduleOf = (entry: string): string => entry.split('/')[1] ?? 'index';

interface Entry {
  /** The path of the declarations. `default` is the path of the module. */
  readonly types: string;
  readonly default: string;
}

/** The entry points in a build's package.json. */
export function entriesOf(build: string): Map<string, Entry> {
  const manifest = JSON.parse(readFileSync(join(build, 'package.json'), 'utf8')) as {
    exports: Record<string, string | Entry>;
  };
  const entries = Object.entries(manifest.exports).filter(
    (named): named is [string, Entry] => typeof named[1] === 'object',
  );
  const pathsOf = (entry: Entry): Entry => ({
    types: join(build, entry.types),
    default: join(build, entry.default),
  });
  return new Map(entries.map(([name, entry]) => [name.replace('.', 'kvraft'), pathsOf(entry)]));
}

/** The source of each flattened module, by name. */
export function flatDeclarations(build: string): Map<string, string> {
  const flat = new Flat();
  const texts = new Map<string, string>();
  for (const [entry, { types }] of entriesOf(build)) {
    const exported = [...flat.files.exportsOf(types)].map(([name, declared]) =>
      renamed(flat.nameOf(declared), name),
    );
    texts.set(moduleOf(entry), `export { ${exported.join(', ')} } from './${DECLARATIONS}.js';\n`);
  }
  texts.set(DECLARATIONS, flat.text());
  return texts;
}

/** An import or export specifier. */
const renamed = (from: string, to: string): string => (from === to ? from : `${from} as ${to}`);

class Flat {
  readonly files = new DeclarationFiles();
  readonly #names = new Map<string, string>();
  /** Declarations by their unique name, in order of discovery. */
  readonly #declared = new Map<string, Declared>();

  /** Returns the unique name of a declaration, and schedules it for output. */
  nameOf(declared: Declared): string {
    const key = `${declared.file} ${declared.name}`;
    let name = this.#names.get(key) ?? declared.name;
    for (let i = 2; !this.#names.has(key) && this.#declared.has(name); i++) name = `${declared.name}${i}`;
    this.#names.set(key, name);
    this.#declared.set(name, declared);
    return name;
  }

  text(): string {
    const lines: string[] = [];
    // The map grows during the loop as further declarations are discovered.
    for (const [name, declared] of this.#declared) {
      const nodes = this.files.nodesOf(declared);
      if (nodes.length === 0)
        lines.unshift(`import type { ${renamed(declared.name, name)} } from '${declared.file}';`);
      for (const node of nodes) lines.push(this.#declaration(declared.file, name, node));
    }
    return lines.join('\n').replaceAll(/\n\s*\n/g, '\n');
  }

  #declaration(file: string, name: string, node: Node): string {
    const edits = new Edits(this.files.file(file).text);
    for (const { range } of this.files.file(file).comments) edits.replace(range, '');
    this.#prepare(file, node, edits);
    if (node.type === 'ClassDeclaration') return classText(name, node, edits);
    const id = node['id'] as Node | null;
    if (id) edits.replace(id.range, name);
    return `export ${edits.text(node.range)}`;
  }

  /** Replaces references with their unique names, and converts methods to properties. */
  #prepare(file: string, node: Node, edits: Edits): void {
    if (isHidden(node)) return;
    const mentioned = MENTIONS[node.type];
    if (mentioned !== undefined && node[mentioned]) this.#rename(file, node[mentioned] as Node, edits);
    for (const member of membersOf(node)) toProperty(member, edits);
    for (const child of childrenOf(node)) this.#prepare(file, child, edits);
  }

  /** Renames the start of a reference such as `a.b.c`: `a.b` if `a` is a namespace, and otherwise `a`. */
  #rename(file: string, reference: Node, edits: Edits): void {
    const [first, second] = partsOf(reference);
    const member = second === undefined ? null : this.files.resolveIn(file, first!.name, second.name);
    const declared = member ?? this.files.resolve(file, first!.name);
    const last = member === null ? first : second;
    if (declared !== null) edits.replace([first!.range[0], last!.range[1]], this.nameOf(declared));
  }
}

/** For each node type, the field that references a declaration. */
const MENTIONS: Readonly<Record<string, string>> = {
  TSTypeReference: 'typeName',
  TSTypeQuery: 'exprName',
  TSInterfaceHeritage: 'expression',
  ClassDeclaration: 'superClass',
};

/** The names in `a.b.c`. */
function partsOf(name: Node): Named[] {
  const before = (name['left'] ?? name['object']) as Node | undefined;
  return before === undefined
    ? [name as Named]
    : [...partsOf(before), (name['right'] ?? name['property']) as Named];
}

const isHidden = (member: Node): boolean =>
  (member['key'] as Node | undefined)?.type === 'PrivateIdentifier' ||
  ['private', 'protected'].includes(member['accessibility'] as string);

/** The members of an interface body, a class body or an object type. */
const membersOf = (body: Node): readonly Node[] =>
  ['TSInterfaceBody', 'ClassBody'].includes(body.type)
    ? (body['body'] as Node[])
    : body.type === 'TSTypeLiteral'
      ? (body['members'] as Node[])
      : [];

/** `f(x: X): Y` becomes `f: (x: X) => Y`, `get f(): Y` becomes `readonly f: Y`, and `f = 1` becomes `f: 1`. */
function toProperty(member: Node, edits: Edits): void {
  const key = member['key'] as Node | undefined;
  const value = member['value'] as Node | null | undefined;
  if (key === undefined || member['kind'] === 'constructor') return;
  const [, keyEnd] = key.range;
  if (member.type === 'PropertyDefinition' && value) edits.replace([keyEnd, value.range[0]], ': ');
  const result = (value ?? member)['returnType'] as Node | undefined;
  if (result === undefined) return;
  if (member['kind'] === 'get') {
    edits.replace([member.range[0], key.range[0]], 'readonly ');
    edits.replace([keyEnd, result.range[0]], '');
    return;
  }
  // The parameters can follow a closing bracket or a question mark.
  const start = edits.source.slice(keyEnd).search(/[(<]/) + keyEnd;
  edits.replace([start, start], ': ');
  edits.replace([result.range[0], result.range[0] + 1], ' =>');
}

function classText(name: string, node: Node, edits: Edits): string {
  const textOf = (field: string): string => {
    const part = node[field] as Node | null | undefined;
    return part ? edits.text(part.range) : '';
  };
  const parameters = textOf('typeParameters');
  const ancestor = node['superClass'] ? `extends ${textOf('superClass')}${textOf('superTypeArguments')}` : '';
  const own: string[] = [];
  const shared: string[] = [];
  for (const member of membersOf(node['body'] as Node).filter((each) => !isHidden(each))) {
    const text = edits.text(member.range);
    if (member['kind'] === 'constructor')
      shared.push(
        text.replace('constructor', `new ${parameters}`).replace(/;?$/, `: ${name}${argumentsOf(node)};`),
      );
    else if (member['static'] === true) shared.push(text.replace('static ', ''));
    else own.push(text.replace(/^abstract /, ''));
  }
  return `export interface ${name}${parameters} ${ancestor} { ${own.join('\n')} }
    export declare const ${name}: { ${shared.join('\n')} };`;
}

/** The type parameters of a class, formatted as type arguments. */
function argumentsOf(node: Node): string {
  const { params = [] } = (node['typeParameters'] ?? {}) as {
    params?: readonly { name: { name: string } }[];
  };
  return params.length === 0 ? '' : `<${params.map(({ name }) => name.name).join(', ')}>`;
}

/** A source text with pending replacements. */
class Edits {
  readonly source: string;
  readonly #replacements: { readonly start: number; readonly end: number; readonly text: string }[] = [];

  constructor(source: string) {
    this.source = source;
  }

  replace([start, end]: readonly [number, number], text: string): void {
    this.#replacements.push({ start, end, text });
  }

  /** A range of the text with the replacements applied. */
  text([start, end]: readonly [number, number]): string {
    const replacements = this.#replacements.filter(
      (replacement) => replacement.start >= start && replacement.end <= end,
    );
    let at = start;
    let text = '';
    for (const replacement of replacements.toSorted((a, b) => a.start - b.start)) {
      text += this.source.slice(at, replacement.start) + replacement.text;
      at = replacement.end;
    }
    return text + this.source.slice(at, end);
  }
}
