/** Checks that programs written against a release's types still compile with the current types. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { compile } from './compile.ts';
import { DeclarationFiles, type Node } from './declaration-files.ts';
import { DECLARATIONS, flatDeclarations, moduleOf } from './flat-declarations.ts';
import { keepsMembers, LOST_MEMBERS } from './lost-members.ts';
import { answersOf, recordOf, THIS_BUILD } from './releases.ts';

/**
 * How a type may change:
 * - `made-by-kvraft`: programs only pass its values on, so it may gain members.
 * - `choice`: a union of strings, which may gain alternatives.
 * - `plain`: it may gain members if programs read it, but no required members if programs construct it.
 */
type Kind = 'made-by-kvraft' | 'choice' | 'plain';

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

/** The exports that no longer compile, grouped by compiler error. */
export function incompatibleTypes(release: string): string[] {
  const types = new ReleasedTypes(release);
  const today = flatDeclarations(THIS_BUILD);
  const released = types.texts(today.get(DECLARATIONS) ?? '');
  const preamble = [LOST_MEMBERS, ...types.entries.map(importOf)];
  const lines = [...preamble, MUST_FAIL, ...types.uses.flatMap((use) => use.lines)];
  const errors = compile(new Map(Object.entries({ today, released })), lines);
  if (!errors.has(MUST_FAIL) || preamble.some((line) => errors.has(line)))
    throw new Error(`the types were not compared: ${[...new Set(errors.values())].join(' ')}`);
  const broken = new Map<string, string[]>();
  for (const { of, lines } of types.uses) {
    const [reason, ...others] = lines.map((line) => errors.get(line));
    if (reason !== undefined && !others.includes(undefined))
      broken.set(reason, [...(broken.get(reason) ?? []), of]);
  }
  return [...broken].map(([reason, exports]) => `${exports.join(', ')}: ${reason}`);
}

/** The identifier under which the program imports an entry point. */
const namespaceOf = (when: string, entry: string): string =>
  `${when}_${moduleOf(entry).replaceAll('-', '_')}`;

const importOf = (entry: string): string =>
  ['today', 'released']
    .map((when) => `import type * as ${namespaceOf(when, entry)} from './${when}/${moduleOf(entry)}.js';`)
    .join(' ');

/** A statement that compiles if `given` is assignable to `wanted`. */
const fits = (given: string, wanted: string): string => `(null! as ${given}) satisfies ${wanted};`;

/** The types that a release exported, read from its recorded declaration files. */
class ReleasedTypes {
  readonly entries: readonly string[];
  readonly uses: readonly Use[];
  readonly #files = new DeclarationFiles();
  readonly #folder: string;

  constructor(release: string) {
    this.#folder = join(recordOf(release), 'types');
    const exported = answersOf(release, 'exports') as readonly { request: string; answer: object }[];
    this.entries = exported.map(({ request }) => request);
    this.uses = exported.flatMap(({ request, answer }) => this.#usesOf(request, Object.keys(answer)));
  }

  /**
   * The source of each module. Choices and types that programs only pass on are extended with their current
   * members, because that is what programs receive now.
   */
  texts(today: string): Map<string, string> {
    const { text, declarations } = this.#files.file(this.#path(DECLARATIONS));
    let grown = `import type * as today from '../today/${DECLARATIONS}.js';\n${text}`;
    for (const [name, [node]] of declarations) {
      const kind = kindOf(name, node);
      if (kind === 'plain' || !new RegExp(`^export (type|interface) ${name}\\b`, 'm').test(today)) continue;
      grown = grown.replace(new RegExp(`(?<=^export (type|interface) )${name}\\b`, 'm'), `Released${name}`);
      grown += `export type ${name} = Released${name} ${kind === 'choice' ? '|' : '&'} today.${name};\n`;
    }
    const entries = this.entries
      .map(moduleOf)
      .map((name) => [name, readFileSync(this.#path(name), 'utf8')] as const);
    return new Map([...entries, [DECLARATIONS, grown]]);
  }

  #path(module: string): string {
    return join(this.#folder, `${module}.d.ts`);
  }

  /** `values` are the names that the entry point exports at run time. */
  #usesOf(entry: string, values: readonly string[]): Use[] {
    const module = moduleOf(entry);
    return [...this.#files.exportsOf(this.#path(module))].flatMap(([name, declared]) => {
      const of = `${name} of ${entry}`;
      const [today, released] = [
        `${namespaceOf('today', entry)}.${name}`,
        `${namespaceOf('released', entry)}.${name}`,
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
