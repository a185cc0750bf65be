/** Makes a page of all calls of the typed client, with all their options, of the types that a build has. */
import { join } from 'node:path';
import { format, resolveConfig } from 'prettier';
import { DeclarationFiles, type Node } from '../released/interfaces/declaration-files.ts';
import { root } from './root.ts';

export const CLIENT_REFERENCE = join(root, 'docs', 'client-reference.md');

const HEAD = `<!-- Made by \`npm run reference\`: change the comments in src/client/ instead. -->

# Calls and options of the typed client

All that \`kvraft/client\` offers. [The typed client](client.md) says how to use it.
`;

/** Exports with a section of their own: a function, or what its methods are calls of. */
const SECTIONS = [
  'connect',
  'Client',
  'Election',
  'Lease',
  'Leadership',
  'LiveMap',
  'Range',
  'Watch',
  'Quotas',
];

/** Exports that are told of as a table of what they have. */
const TABLES = [
  'Entry',
  'WatchEvent',
  'LiveChange',
  'ClusterStatus',
  'ClientEvents',
  'BatchOperation',
  'QuotaInfo',
  'KvraftError',
];

export async function clientReference(): Promise<string> {
  const types = new Types(join(root, 'dist', 'client', 'index.d.ts'));
  const text = [
    HEAD,
    ...SECTIONS.map((name) => types.section(name)),
    ...TABLES.map((name) => types.table(name)),
  ];
  return format(text.join('\n\n'), { ...(await resolveConfig(CLIENT_REFERENCE)), parser: 'markdown' });
}

/** A node, and the file that it stands in. */
interface Place {
  readonly file: string;
  readonly node: Node;
}

interface Member extends Place {
  /** Of a type that is one of several, whether the others lack it. */
  readonly isPartial?: boolean;
}

interface Field {
  readonly name: string;
  readonly type: string;
  readonly isOptional: boolean;
  readonly about: string;
}

class Types {
  readonly #files = new DeclarationFiles();
  readonly #entry: string;

  constructor(entry: string) {
    this.#entry = entry;
  }

  section(name: string): string {
    const place = this.#exported(name);
    const heading = `## ${name}\n\n${this.#about(place)}`;
    if (place.node.type === 'TSDeclareFunction') return `${heading}\n\n${this.#call(name, place)}`;
    const members = this.#membersOf(place);
    const methods = members.filter(({ node }) => node.type === 'TSMethodSignature');
    const calls = methods.flatMap((method) => {
      const called = nameOf(method.node);
      return called === ''
        ? []
        : [`### ${called}\n\n${this.#about(method)}\n\n${this.#call(called, method)}`];
    });
    const fields = members.filter(({ node }) => node.type === 'TSPropertySignature');
    return [heading, tableOf(fields.map((field) => this.#field(field))), ...calls].join('\n\n');
  }

  table(name: string): string {
    const place = this.#exported(name);
    return `## ${name}\n\n${this.#about(place)}\n\n${tableOf(this.#fieldsOf(place))}`;
  }

  /** The signature of a function, and a table for what it takes and gives as an object. */
  #call(name: string, { file, node }: Place): string {
    const parameters = (node['params'] ?? node['parameters']) as readonly Node[];
    const result = node['returnType'] as Node;
    const signature = `${name}(${parameters.map((each) => this.#text(file, each)).join(', ')})${this.#text(file, result)}`;
    const options = parameters
      .filter((each) => each['name'] === 'options')
      .map((each) => tableOf(this.#fieldsOf({ file, node: typeOf(each) }), 'option'));
    const type = typeOf(node);
    const [resolved = type] = type['typeName'] ? argumentsOf(type) : [];
    const given = this.#text(file, resolved).endsWith('Result')
      ? this.#fieldsOf({ file, node: resolved })
      : [];
    return [`\`\`\`ts\n${signature}\n\`\`\``, ...options, tableOf(given, 'result')].join('\n\n');
  }

  #exported(name: string): Place {
    const declared = this.#files.exportsOf(this.#entry).get(name);
    const [node] = declared === undefined ? [] : this.#files.nodesOf(declared);
    if (declared === undefined || node === undefined) throw new Error(`the client exports no ${name}`);
    return { file: declared.file, node };
  }

  /** What values of a type have, each name once. */
  #fieldsOf(place: Place): Field[] {
    const fields = new Map<string, Field>();
    for (const member of this.#membersOf(place)) {
      const field = this.#field(member);
      const known = fields.get(field.name);
      if (field.name === '' || field.type === '' || field.type === 'never') continue;
      if (known === undefined) fields.set(field.name, field);
      else if (!known.type.split(' | ').includes(field.type))
        fields.set(field.name, {
          ...known,
          type: `${known.type} | ${field.type}`,
          about: known.about || field.about,
        });
    }
    return [...fields.values()];
  }

  /** Of an interface and those that it extends, or of a type that is made of others. */
  #membersOf({ file, node }: Place): Member[] {
    const inside = (nodes: unknown): Member[] =>
      ((nodes ?? []) as readonly Node[]).flatMap((each) => this.#membersOf({ file, node: each }));
    switch (node.type) {
      case 'TSInterfaceDeclaration': {
        const own = ((node['body'] as Node)['body'] as readonly Node[]).map((each) => ({ file, node: each }));
        return [...own, ...inside(node['extends'])];
      }
      case 'ClassDeclaration':
        return ((node['body'] as Node)['body'] as readonly Node[]).map((each) => ({ file, node: each }));
      case 'TSTypeAliasDeclaration':
        return inside([node['typeAnnotation']]);
      case 'TSIntersectionType':
        return inside(node['types']);
      case 'TSUnionType': {
        const all = (node['types'] as readonly Node[]).map((each) => this.#membersOf({ file, node: each }));
        const isIn = (members: readonly Member[], name: string): boolean =>
          members.some((member) => nameOf(member.node) === name && this.#field(member).type !== 'never');
        return all
          .flat()
          .map((each) => ({ ...each, isPartial: !all.every((members) => isIn(members, nameOf(each.node))) }));
      }
      case 'TSTypeLiteral':
        return (node['members'] as readonly Node[]).map((each) => ({ file, node: each }));
      case 'TSInterfaceHeritage':
      case 'TSTypeReference': {
        const name = (node['expression'] ?? node['typeName']) as Node;
        const declared = this.#files.resolve(file, name['name'] as string);
        if (declared === null) return [];
        return this.#files
          .nodesOf(declared)
          .flatMap((each) => this.#membersOf({ file: declared.file, node: each }));
      }
      default:
        return [];
    }
  }

  #field({ file, node, isPartial = false }: Member): Field {
    const type = (node['typeAnnotation'] ?? node['returnType']) as Node | undefined;
    const text = type === undefined ? '' : this.#text(file, type).replace(/^: /, '');
    return {
      name: nameOf(node),
      type: node.type === 'TSMethodSignature' ? `() => ${text}` : text,
      isOptional: node['optional'] === true || isPartial,
      about: this.#about({ file, node }).replaceAll(/\s+/g, ' '),
    };
  }

  #text(file: string, { range: [start, end] }: Node): string {
    return this.#files.file(file).text.slice(start, end).replaceAll(/\s+/g, ' ');
  }

  /** The comment in front of a declaration. */
  #about({ file, node }: Place): string {
    const { text, comments } = this.#files.file(file);
    const comment = comments.findLast(({ range }) => range[1] <= node.range[0]);
    if (
      comment === undefined ||
      !/^\s*(export )?(declare )?$/.test(text.slice(comment.range[1], node.range[0]))
    )
      return '';
    const [start, end] = comment.range;
    return text
      .slice(start, end)
      .replace(/^\/\*\*/, '')
      .replace(/\*\/$/, '')
      .replaceAll(/^ *\* ?/gm, '')
      .trim();
  }
}

const nameOf = (node: Node): string => {
  const key = node['key'] as Node | undefined;
  return key?.type === 'Identifier' && node['computed'] !== true ? (key['name'] as string) : '';
};

/** Of a parameter, or of what a function returns. */
const typeOf = (node: Node): Node =>
  ((node['typeAnnotation'] ?? node['returnType']) as Node)['typeAnnotation'] as Node;

const argumentsOf = (type: Node): readonly Node[] =>
  (((type['typeArguments'] ?? type['typeParameters']) as Node | undefined)?.['params'] as readonly Node[]) ??
  [];

function tableOf(fields: readonly Field[], heading = 'field'): string {
  if (fields.length === 0) return '';
  const rows = fields.map(
    ({ name, type, isOptional, about }) =>
      `| \`${name}${isOptional ? '?' : ''}\` | \`${type.replaceAll('|', '\\|')}\` | ${about.replaceAll('|', '\\|')} |`,
  );
  return [`| ${heading} | type | |`, '|---|---|---|', ...rows].join('\n');
}
