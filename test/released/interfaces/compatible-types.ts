/** Checks that programs written against a release's types still compile with the current types. */
import { compile } from './compile.ts';
import type { DeclarationFiles, Node } from './declaration-files.ts';
import { DECLARATIONS, flatDeclarations, moduleOf } from './flat-declarations.ts';
import { keepsMembers, LOST_MEMBERS } from './lost-members.ts';
import { root } from '../../support/root.ts';
import { answersOf, typesOf, typesPath } from './records.ts';

/**
 * How a type may change:
 * - `made-by-kvraft`: programs only pass its values on, so it may gain members.
 * - `choice`: a union of strings, which may gain alternatives.
 * - `plain`: it may gain members if programs read it, but no required members if programs construct it.
 */
type Kind = 'made-by-kvraft' | 'choice' | 'plain';

/** The directory of this build's modules in the program. */
const TODAY = 'today';

const MADE_BY_KVRAFT: ReadonlySet<string> = new Set(['Client']);

function kindOf(name: string, node: Node | undefined): Kind {
  if (MADE_BY_KVRAFT.has(name)) return 'made-by-kvraft';
  const type = node?.['typeAnnotation'] as Node | undefined;
  const isUnion = (type?.['types'] as readonly Node[] | undefined)?.every(
    (each) => each.type === 'TSLiteralType',
  );
  // The other forms of a choice are `(typeof names)[number]` and `keyof typeof names`.
  const isChoice = isUnion || type?.type === 'TSIndexedAccessType' || type?.['operator'] === 'keyof';
  return isChoice ? 'choice' : 'plain';
}

/** A program's use of an export. It remains valid if any of the lines compiles. */
interface Use {
  readonly of: string;
  readonly lines: readonly string[];
}

/** Shows that the types were checked: after a syntax error anywhere, the compiler reports no type errors. */
const MUST_FAIL = keepsMembers('{ f: (o: {}) => void }', '{ f: (o: { removed?: 1 }) => void }');

/** For each release, the exports that no longer compile, grouped by compiler error. The compiler runs once. */
export function incompatibleTypes(releases: readonly string[]): Map<string, string[]> {
  const all = releases.map((release) => new ReleasedTypes(release));
  const today = flatDeclarations(root);
  const folders = new Map([
    [TODAY, today],
    ...all.map((types) => [types.folder, types.texts(today.get(DECLARATIONS) ?? '')] as const),
  ]);
  const imports = all.flatMap(({ folder, entries }) =>
    entries.flatMap((entry) => [importOf(TODAY, entry), importOf(folder, entry)]),
  );
  const preamble = [LOST_MEMBERS, ...new Set(imports)];
  const uses = all.flatMap((types) => types.uses.flatMap((use) => use.lines));
  const errors = compile(folders, [...preamble, MUST_FAIL, ...uses]);
  if (!errors.has(MUST_FAIL) || preamble.some((line) => errors.has(line)))
    throw new Error(`the types were not compared: ${[...new Set(errors.values())].join(' ')}`);
  return new Map(all.map((types) => [types.release, brokenOf(types.uses, errors)]));
}

function brokenOf(uses: readonly Use[], errors: ReadonlyMap<string, string>): string[] {
  const broken = new Map<string, string[]>();
  for (const { of, lines } of uses) {
    const [reason, ...others] = lines.map((line) => errors.get(line));
    if (reason !== undefined && !others.includes(undefined))
      broken.set(reason, [...(broken.get(reason) ?? []), of]);
  }
  return [...broken].map(([reason, exports]) => `${exports.join(', ')}: ${reason}`);
}

/** The identifier under which the program imports an entry point. */
const namespaceOf = (folder: string, entry: string): string =>
  `${folder}_${moduleOf(entry).replaceAll('-', '_')}`;

const importOf = (folder: string, entry: string): string =>
  `import type * as ${namespaceOf(folder, entry)} from './${folder}/${moduleOf(entry)}.js';`;

/** A statement that compiles if `given` is assignable to `wanted`. */
const fits = (given: string, wanted: string): string => `(null! as ${given}) satisfies ${wanted};`;

/** The types that a release exported, read from its recorded declaration files. */
class ReleasedTypes {
  readonly release: string;
  /** The directory of its modules in the program. */
  readonly folder: string;
  readonly entries: readonly string[];
  readonly uses: readonly Use[];
  readonly #files: DeclarationFiles;

  constructor(release: string) {
    this.release = release;
    this.folder = `release${release}`;
    this.#files = typesOf(release);
    const exported = answersOf(release, 'exports') as readonly { request: string; answer: object }[];
    this.entries = exported.map(({ request }) => request);
    this.uses = exported.flatMap(({ request, answer }) => this.#usesOf(request, Object.keys(answer)));
  }

  /**
   * The source of each module. Choices and types that programs only pass on are extended with their current
   * members, because that is what programs receive now.
   */
  texts(today: string): Map<string, string> {
    const { text, declarations } = this.#files.file(typesPath(DECLARATIONS));
    let grown = `import type * as today from '../${TODAY}/${DECLARATIONS}.js';\n${text}`;
    for (const [name, [node]] of declarations) {
      const kind = kindOf(name, node);
      if (kind === 'plain' || !new RegExp(`^export (type|interface) ${name}\\b`, 'm').test(today)) continue;
      grown = grown.replace(new RegExp(`(?<=^export (type|interface) )${name}\\b`, 'm'), `Released${name}`);
      grown += `export type ${name} = Released${name} ${kind === 'choice' ? '|' : '&'} today.${name};\n`;
    }
    const entries = this.entries
      .map(moduleOf)
      .map((name) => [name, this.#files.file(typesPath(name)).text] as const);
    return new Map([...entries, [DECLARATIONS, grown]]);
  }

  /** `values` are the names that the entry point exports at run time. */
  #usesOf(entry: string, values: readonly string[]): Use[] {
    const module = moduleOf(entry);
    return [...this.#files.exportsOf(typesPath(module))].flatMap(([name, declared]) => {
      const of = `${name} of ${entry}`;
      const [today, released] = [
        `${namespaceOf(TODAY, entry)}.${name}`,
        `${namespaceOf(this.folder, entry)}.${name}`,
      ];
      const asValue = [fits, keepsMembers].map((check) => ({
        of,
        lines: [check(`typeof ${today}`, `typeof ${released}`)],
      }));
      const asType = this.#files
        .nodesOf(declared)
        .filter(({ type }) => /Interface|TypeAlias/.test(type))
        .flatMap((node) => {
          const [now, then] = [today + anyArguments(node), released + anyArguments(node)];
          return [
            { of, lines: typeLines(now, then, kindOf(declared.name, node)) },
            { of, lines: [keepsMembers(now, then)] },
          ];
        });
      return [...(values.includes(name) ? asValue : []), ...asType];
    });
  }
}

/** The type arguments for a generic type, or an empty string. */
function anyArguments(node: Node): string {
  const { params = [] } = (node['typeParameters'] ?? {}) as { params?: readonly Node[] };
  return params.length === 0 ? '' : `<${params.map(() => 'any').join()}>`;
}

function typeLines(today: string, released: string, kind: Kind): string[] {
  const hasAll = fits(today, released);
  const takesAll = fits(released, today);
  // A plain type must stay assignable in at least one direction. The functions that use it determine which.
  return { 'made-by-kvraft': [hasAll], choice: [takesAll], plain: [hasAll, takesAll] }[kind];
}
