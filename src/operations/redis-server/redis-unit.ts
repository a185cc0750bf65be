/** The systemd unit of a Redis or Valkey, and the drop-in with which it runs `kvraft redis-server` instead. */
import { existsSync, readFileSync } from 'node:fs';
import { basename } from 'node:path';
import { exitCodes } from '../../common/exit-codes.ts';
import { parseVariables } from '../../common/input/variables.ts';
import { splitLine } from '../../server/protocols/redis/wire/resp-parser.ts';
import { outputOf, propertiesOf, servicePropertyOf, unitPath, variablesOfUnit } from '../install/system.ts';
import { refused } from '../refused.ts';

/** Drop-ins apply in the order of their names, and `systemctl edit` writes override.conf. */
const DROP_IN = 'zz-kvraft.conf';
const OWN_FLAGS = { '--supervised': 'systemd', '--daemonize': 'no' };

export interface RedisUnit {
  /** Its main name, such as `redis-server.service`. */
  readonly name: string;
  readonly properties: Readonly<Record<string, string>>;
  readonly variables: Readonly<Record<string, string>>;
  /** Redis's arguments as systemd has parsed them. Their variables are not expanded yet. */
  readonly words: readonly string[];
  readonly dropInFile: string;
}

/** The first fields of an item of the property `ExecStart`. */
type ExecStart = readonly [path: string, argv: readonly string[]];

const textOf = (file: string): string => (existsSync(file) ? readFileSync(file, 'utf8') : '');

/** The arguments of a command that runs Redis or Valkey, directly or through kvraft. Null for another program, or a Sentinel. */
function serverWordsOf([path, [, ...words]]: ExecStart): string[] | null {
  if (words.includes('--sentinel')) return null;
  if (/\b(redis|valkey)-server$/.test(path)) return words;
  // `env` or `node` can precede kvraft.
  const at = [path, ...words].slice(0, 2).findIndex((word) => basename(word) === 'kvraft');
  return at !== -1 && words[at] === 'redis-server' ? words.slice(at + 1) : null;
}

function redisUnitOf(given: string): RedisUnit | null {
  const properties = propertiesOf(given);
  const { Id: name = given } = properties;
  if (properties['ExecStart'] === undefined) return null;
  const commands = servicePropertyOf(name, 'ExecStart') as ExecStart[] | null;
  if (commands === null)
    throw refused(
      `busctl cannot read the command of ${name}: install and start D-Bus, and repeat this command`,
    );
  const words = commands.map(serverWordsOf).at(-1) ?? null;
  if (words === null) return null;
  const files = (servicePropertyOf(name, 'EnvironmentFiles') ?? []) as [path: string][];
  const fromFiles = parseVariables(files.map(([path]) => textOf(path)).join('\n'));
  const variables = { ...variablesOfUnit(name), ...fromFiles };
  return { name, properties, variables, words, dropInFile: `${unitPath(name)}.d/${DROP_IN}` };
}

export function findRedisUnit(given: string | undefined): RedisUnit {
  if (given !== undefined) {
    const unit = redisUnitOf(given);
    if (unit !== null) return unit;
    throw refused(`${given} is not a unit that runs redis-server or valkey-server, or it is masked`);
  }
  const names = ['list-units', 'list-unit-files'].flatMap(
    (verb) =>
      outputOf('systemctl', verb, '--all', '--plain', '--no-legend', '*redis*', '*valkey*')?.match(
        /^\S*[^@\s]\.service/gm,
      ) ?? [],
  );
  const found = [...new Set(names)].flatMap((name) => redisUnitOf(name) ?? []);
  const all = [...new Map(found.map((unit) => [unit.name, unit])).values()];
  const running = all.filter(isRunning);
  const [unit, ...others] = running.length > 0 ? running : all;
  if (unit === undefined)
    throw refused(
      'no unit of Redis or Valkey was found: unless kvraft install has already taken over from it, name it after --redis; without systemd, see docs/redis-server.md',
    );
  if (others.length > 0)
    throw refused(
      `name one of these units after --redis: ${[unit, ...others].map(({ name }) => name).join(', ')}`,
    );
  return unit;
}

/** Also true while its server has yet to report that it is ready. */
export const isRunning = ({ properties }: RedisUnit): boolean =>
  ['start', 'running'].includes(properties['SubState'] ?? '');

/** The arguments that the drop-in gives to kvraft, as systemd expands them. */
export const argumentsIn = ({ variables }: RedisUnit, words: readonly string[]): string[] =>
  words.flatMap((word) =>
    /^\$\w+$/.test(word)
      ? (splitLine(variables[word.slice(1)] ?? '') ?? [])
      : word.replaceAll(/\$\$|\$\{(\w+)\}/g, (_, variable?: string) =>
          variable === undefined ? '$' : (variables[variable] ?? ''),
        ),
  );

/** The unit can already have kvraft's flags, from an earlier drop-in. */
export function kvraftWords({ words }: RedisUnit, flags: readonly string[]): string[] {
  const isOwn = (word = ''): boolean => Object.hasOwn(OWN_FLAGS, word);
  const kept = words.filter((word, at) => !isOwn(word) && !isOwn(words[at - 1]) && !flags.includes(word));
  return [...kept, ...Object.entries(OWN_FLAGS).flat(), ...flags];
}

/** systemd knows the escapes of JSON's strings. */
const quoted = (word: string): string =>
  (/^[\w@+=:,./${}-]+$/.test(word) ? word : JSON.stringify(word)).replaceAll('%', '%%');

export const dropInText = (
  words: readonly string[],
): string => `# Written by kvraft install --redis. To undo it, see docs/redis-server.md#go-back-to-redis.
[Service]
# kvraft stays in the foreground, and runs systemd-notify once it has loaded the data.
Type=notify
NotifyAccess=all
TimeoutStartSec=infinity
PIDFile=
ExecStart=
ExecStart=/usr/bin/env kvraft redis-server ${words.map(quoted).join(' ')}
# A restart cannot fix an invalid configuration or damaged data.
RestartPreventExitStatus=${exitCodes.usage} ${exitCodes.damaged}
# Node.js compiles code, and lists the network interfaces.
MemoryDenyWriteExecute=no
NoExecPaths=
RestrictAddressFamilies=
RestrictAddressFamilies=AF_UNIX AF_INET AF_INET6 AF_NETLINK
# It also tries system calls that it can do without, such as pkey_alloc.
SystemCallErrorNumber=EPERM
`;
