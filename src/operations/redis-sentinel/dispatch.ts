/** Finds a Sentinel's command, and checks that the client is allowed to run it. */
import { isCommandRule } from '../../api/access-change.ts';
import { status } from '../../api/redis/reply.ts';
import { NO_LOGIN } from '../../server/protocols/redis/redis-client.ts';
import { error } from '../../server/protocols/redis/wire/resp-replies.ts';
import { CommandRules, type DescribeCommand } from '../../state/access/command-rules.ts';
import { commandDenial } from '../../state/access/permissions.ts';
import { arityError, option } from '../../state/redis/arguments.ts';
import { containerOf, hasArity } from '../../state/redis/command.ts';
import { allDescriptions } from '../../state/redis/descriptions.ts';
import { portRowsByName } from '../../state/redis/port-commands.ts';
import { unknownCommand, unknownSubcommand } from '../../state/redis/table.ts';
import type { Execute } from './client.ts';
import type { Handler } from './command.ts';
import { connectionCommands } from './connection-commands.ts';
import { sentinelCommands } from './sentinel-commands.ts';
import type { Sentinel } from './sentinel.ts';

type Command = readonly [arity: number, run: Handler];

const COMMANDS = new Map(
  Object.entries({ ...connectionCommands, ...sentinelCommands }).map(([name, row]): [string, Command] => [
    name,
    typeof row === 'function' ? [portRowsByName.get(name)?.arity ?? 0, row] : row,
  ]),
);
const CONTAINERS = new Set([...COMMANDS.keys()].filter((name) => name.includes('|')).map(containerOf));

for (const container of CONTAINERS) {
  const names = [...COMMANDS.keys()].flatMap((name) => name.split(`${container}|`)[1] ?? []);
  const lines = [`${container.toUpperCase()} <subcommand> [<arg> ...]. Subcommands are:`, ...names.sort()];
  const help: Command = [2, () => lines.map((line, at) => status(at === 0 ? line : line.toUpperCase()))];
  COMMANDS.set(`${container}|help`, help);
}

const WHILE_SUBSCRIBED = /^(p?(un)?subscribe|ping|quit)$/;

/** The subcommands of SENTINEL that a server lacks have the same categories as the others. */
const describe: DescribeCommand = (name) =>
  allDescriptions().get(name) ?? allDescriptions().get('sentinel|master');

export function dispatcher(sentinel: Sentinel): Execute {
  const { users, process } = sentinel.config;
  const rules = new Map(
    Array.from(users, ([name, user]) => [name, new CommandRules(user.rules.filter(isCommandRule), describe)]),
  );
  const originals = new Map(Array.from(process.renamed, ([original, name]) => [name, original]));
  originals.delete('');
  return (client, words) => {
    const given = (words[0] ?? '').toLowerCase();
    const first = originals.get(given) ?? (process.renamed.has(given) || given.includes('|') ? '' : given);
    const isContainer = CONTAINERS.has(first);
    const name = isContainer ? `${first}|${option(words[1])}` : first;
    const command = COMMANDS.get(name);
    if (command === undefined)
      return isContainer ? unknownSubcommand(first, words[1]) : unknownCommand(words);
    const [arity, run] = command;
    if (!hasArity({ arity }, words)) return arityError(name);
    if (describe(name)?.flags.includes('no_auth') !== true) {
      if (client.user === null) return NO_LOGIN;
      if (rules.get(client.user)?.allows(name, words[1]) !== true)
        return error(`NOPERM ${commandDenial(client.userName, name)}`);
    }
    if (client.isSubscribed && client.resp === 2 && !WHILE_SUBSCRIBED.test(name))
      return error(
        `ERR Can't execute '${name}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context`,
      );
    return run(client, words);
  };
}
