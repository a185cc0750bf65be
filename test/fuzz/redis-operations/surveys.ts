/** Tries every command and every parameter that the running Valkey lists. */
import assert from 'node:assert/strict';
import {
  itemsOf,
  pairsOf,
  RedisConnection,
  textOf,
  type Reply,
} from '../../released/interfaces/redis-connection.ts';
import type { Pair } from './pair.ts';
import type { Side } from './side.ts';

const CONFIGURATION = {
  lines: ['repl-diskless-sync-delay 0'],
  flags: [],
  users: ['user default on nopass ~* &* +@all'],
};

/** The actions try these, which end the server or send its data. */
const TRIED_ELSEWHERE = ['shutdown', 'sync'];

/** The arguments of the commands for which the generated ones are invalid, or would name another server. */
const ARGUMENTS: Readonly<Record<string, (side: Side) => string>> = {
  replicaof: () => 'no one',
  slaveof: () => 'no one',
  migrate: ({ port }) => `127.0.0.1 ${port} key 0 1`,
  'config|set': () => 'timeout 0',
};

const VALUES: Readonly<Record<string, string>> = { key: 'key', double: '0.001' };

/** The shortest arguments that fit a list in COMMAND DOCS. */
function argumentsOf(list: readonly Reply[]): string[] {
  return list.flatMap((argument) => {
    const { type, token, flags = [], arguments: parts = [] } = Object.fromEntries(pairsOf(argument));
    if (itemsOf(flags).includes('+optional')) return [];
    const start = token === undefined ? [] : [textOf(token)];
    if (type === '$pure-token') return start;
    if (type === '$block') return [...start, ...argumentsOf(itemsOf(parts))];
    if (type === '$oneof') return [...start, ...argumentsOf(itemsOf(parts).slice(0, 1))];
    return [...start, VALUES[textOf(type)] ?? '1'];
  });
}

/** What a script can rely on in any reply: the code of an error, a status, or the type. */
export function outcomeOf(reply: string): string {
  if (/^-ERR unknown (sub)?command/.test(reply)) return 'unknown';
  return /^([-+]\S*|[$*]-1|closed|.)/.exec(reply)?.[0] ?? '';
}

async function startBoth(pair: Pair): Promise<RedisConnection> {
  assert.deepEqual(
    await pair.both((side) => side.start(CONFIGURATION)),
    [true, true],
    pair.kvraft.server.log,
  );
  return new RedisConnection(pair.valkey.port);
}

/** The commands and subcommands that a Valkey has, each with the shortest arguments that fit it. */
export async function commandsOf(valkey: RedisConnection): Promise<Map<string, string[]>> {
  const commands = new Map<string, string[]>();
  for (const name of itemsOf(await valkey.ask('COMMAND', 'LIST'))
    .map(textOf)
    .sort()) {
    const [, docs] = itemsOf(await valkey.ask('COMMAND', 'DOCS', name));
    const { arguments: list = [], subcommands } = Object.fromEntries(pairsOf(docs));
    if (subcommands === undefined) commands.set(name, argumentsOf(itemsOf(list)));
  }
  return commands;
}

export async function surveyCommands(pair: Pair): Promise<void> {
  using valkey = await startBoth(pair);
  const commands = await commandsOf(valkey);
  assert.ok(commands.size > 300 && TRIED_ELSEWHERE.every((name) => commands.delete(name)));
  for (const [name, generated] of commands) {
    const outcomes = await pair.both(async (side) => {
      const args = ARGUMENTS[name]?.(side).split(' ') ?? generated;
      const reply = await side.ask('DEL key', [...name.split('|'), ...args]);
      if (/save|sync|aof/.test(name)) await side.settle();
      return outcomeOf(reply);
    });
    pair.record(outcomes[1] === 'unknown' ? 'missing command' : 'reply', name, outcomes);
  }
}

/** Another value of the same form, where there is an obvious one. Ports stay, because the next one belongs to another server. */
export function changed(name: string, value: string): string {
  if (/^(yes|no)$/.test(value)) return value === 'yes' ? 'no' : 'yes';
  return /^-?\d+$/.test(value) && !name.endsWith('port') ? String(Number(value) + 1) : value;
}

/** Sets a parameter, and then restores it. */
async function trySetting(side: Side, name: string, value: string): Promise<string> {
  const [, before] =
    /^\*2 \$\d+ \S+ \$\d+ (.*)$/s.exec((await side.askAll(['CONFIG', 'GET', name]))[0]!) ?? [];
  // A port or a path is each server's own.
  const wanted = value.includes('<') ? (before ?? side.home) : value;
  const [reply, after] = await side.askAll(
    ['CONFIG', 'SET', name, wanted],
    ['CONFIG', 'GET', name],
    ['CONFIG', 'SET', name, before ?? wanted],
  );
  if (reply !== '+OK') return 'refused';
  return after!.endsWith(` $${wanted.length} ${wanted}`) ? 'applied' : 'ignored';
}

export async function surveyParameters(pair: Pair): Promise<void> {
  using valkey = await startBoth(pair);
  const names = pairsOf(await valkey.ask('CONFIG', 'GET', '*'))
    .map(([name]) => name)
    .sort();
  assert.ok(names.length > 100);
  const defaults = new Map<string, string>();
  for (const name of names) {
    const values = await pair.both((side) => side.parameter(name));
    pair.record(values[1] === null ? 'missing parameter' : 'default', name, values);
    defaults.set(name, values[0] ?? '');
  }
  for (const [name, value] of defaults) {
    const outcomes = await pair.both((side) => trySetting(side, name, changed(name, value)));
    // Setting a parameter to the value that it has is harmless, even where Valkey refuses it.
    if (outcomes[1] === 'applied' && changed(name, value) === value) continue;
    const kinds = { refused: 'refused CONFIG SET', ignored: 'ignored CONFIG SET' } as const;
    pair.record(kinds[outcomes[1] as keyof typeof kinds] ?? 'accepted CONFIG SET', name, outcomes);
  }
}
