/**
 * Derives the flags, ACL categories and tips of each command from its row, as Redis 7.2 reports them. The rules of a role can name
 * categories, so those are replicated behavior.
 */
import { containerOf, containersOf, isHelp, type Command, type CommandRow } from './command.ts';
import type { Flag } from './flags.ts';
import { NO_KEYS } from './key-spec.ts';
import { portRowGroups, portRows } from './port-commands.ts';
import { commandGroups, commands } from './table.ts';

/** A command, or a container of subcommands. */
export interface Description extends Pick<CommandRow, 'name' | 'arity' | 'keys'> {
  readonly group: string;
  readonly flags: readonly string[];
  readonly categories: readonly string[];
  readonly tips: readonly string[];
  readonly subcommands: Description[];
}

/** By name, including the subcommands. */
export type Descriptions = ReadonlyMap<string, Description>;

type Row = CommandRow & Partial<Omit<Command, 'run'>>;

/** In the order in which Redis lists them. */
// prettier-ignore
const FLAGS = [
  'write', 'readonly', 'denyoom', 'admin', 'pubsub', 'noscript', 'blocking', 'loading', 'stale', 'skip_monitor', 'skip_slowlog',
  'fast', 'no_auth', 'no_mandatory_keys', 'no_async_loading', 'no_multi', 'movablekeys', 'allow_busy',
];

// prettier-ignore
export const CATEGORIES: readonly string[] = [
  'keyspace', 'read', 'write', 'set', 'sortedset', 'list', 'hash', 'string', 'bitmap', 'hyperloglog', 'geo', 'stream',
  'pubsub', 'admin', 'fast', 'slow', 'blocking', 'dangerous', 'connection', 'transaction', 'scripting',
];

/** The groups whose category has another name. That of `pubsub` follows from the flag, which HELP lacks. */
const GROUP_CATEGORIES: Readonly<Record<string, string>> = {
  generic: 'keyspace',
  'sorted-set': 'sortedset',
  transactions: 'transaction',
  pubsub: 'none',
};

const namesOfSet = (flags: Readonly<Record<string, boolean>>): string[] =>
  Object.keys(flags).filter((name) => flags[name]);

function flagsOf(row: Row, group: string): string[] {
  const { name, flags, keys, access, quotaRule, blocking, script, isScripting } = row;
  // A command that Redis runs while it is loading uses no data.
  const readsData = access === 'read' && isScripting !== true && !flags.has('loading');
  const derived = namesOfSet({
    write: access === 'write',
    readonly: readsData || script?.isReadOnly === true,
    denyoom: quotaRule === 'enforced',
    pubsub: group === 'pubsub' && !isHelp(name),
    blocking: blocking !== undefined,
    stale: flags.has('loading'),
    skip_monitor: script !== undefined,
    no_mandatory_keys: script !== undefined,
    movablekeys: keys.searches !== undefined,
  });
  const all = [...flags, ...derived];
  return FLAGS.filter((flag) => all.includes(flag));
}

/** `flags` are those that Redis reports. */
function categoriesOf(row: Row, group: string, flags: readonly string[]): string[] {
  const named = [...row.flags].flatMap((flag) => (flag.startsWith('@') ? flag.slice(1) : []));
  const admin = flags.includes('admin') || named.includes('admin');
  const derived = namesOfSet({
    read: flags.includes('readonly') && group !== 'scripting',
    slow: row.flags.has('slow'),
    dangerous: admin,
    [GROUP_CATEGORIES[group] ?? group]: named.every((name) => name === 'admin' || name === 'dangerous'),
  });
  const all = [...flags, ...named, ...derived];
  return CATEGORIES.filter((category) => all.includes(category));
}

function describe(row: Row, group: string): Description {
  const { name, arity, keys } = row;
  const flags = flagsOf(row, group);
  const tips = namesOfSet({
    nondeterministic_output: row.flags.has('random'),
    nondeterministic_output_order: row.flags.has('random_order'),
  });
  return {
    name,
    arity,
    keys,
    group,
    flags,
    categories: categoriesOf(row, group, flags),
    tips,
    subcommands: [],
  };
}

/** The flags that a generated HELP takes from the first subcommand of its container. */
const INHERITED: readonly Flag[] = ['sentinel', 'guest', '@connection', '@scripting', '@none'];

/** A `<container> HELP` for each container that lacks one, with the rows that it lists. */
export function helpRows(): (CommandRow & { readonly listed: readonly CommandRow[] })[] {
  const rows = [...commands, ...portRows];
  return [...containersOf(rows)].flatMap((container) => {
    const listed = rows.filter(({ name }) => name.startsWith(`${container}|`));
    if (listed.some(({ name }) => isHelp(name))) return [];
    const inherited = INHERITED.filter((flag) => listed[0]?.flags.has(flag));
    const flags = new Set<Flag>(['slow', 'loading', ...inherited]);
    return { name: `${container}|help`, arity: 2, flags, keys: NO_KEYS, listed };
  });
}

let described: Descriptions | undefined;

/** The data commands, and those of all kinds of port. */
export const allDescriptions = (): Descriptions => (described ??= describeAll());

/** A generated HELP belongs to the group of its container. */
function describeAll(): Descriptions {
  const all = new Map<string, Description>();
  const add = (row: Row, group: string): void => {
    const description = describe(row, group);
    const name = containerOf(row.name);
    all.set(row.name, description);
    if (!all.has(name))
      all.set(name, {
        name,
        arity: -2,
        keys: NO_KEYS,
        group,
        flags: [],
        categories: ['slow'],
        tips: [],
        subcommands: [],
      });
    if (name !== row.name) all.get(name)?.subcommands.push(description);
  };
  for (const [group, rows] of [...Object.entries(commandGroups), ...Object.entries(portRowGroups)])
    for (const row of rows) add(row, group);
  for (const row of helpRows()) add(row, all.get(containerOf(row.name))?.group ?? 'server');
  return all;
}
