/** The systemd unit of a Redis or Valkey, and the drop-in with which it runs `kvraft redis-server` instead. */
import { existsSync, readFileSync } from 'node:fs';
import { exitCodes } from '../../common/exit-codes.ts';
import { parseVariables } from '../../common/input/variables.ts';
import { splitLine } from '../../server/protocols/redis/wire/resp-parser.ts';
import { outputOf, propertiesOf, unitPath, variablesOfUnit } from '../install/system.ts';
import { refused } from '../refused.ts';

/** The program of a command, directly or through kvraft, and its arguments. */
const COMMAND = /^[-:+!]*(?:(?:\S+ )?\S*kvraft redis-server|\S*\b(?:redis|valkey)-server)(?:\s+(.*))?$/;
/** Drop-ins apply in the order of their names, and `systemctl edit` writes override.conf. */
const DROP_IN = 'zz-kvraft.conf';
const OWN_FLAGS = '--supervised no --daemonize no';

export interface RedisUnit {
  /** Its main name, such as `redis-server.service`. */
  readonly name: string;
  readonly properties: Readonly<Record<string, string>>;
  readonly variables: Readonly<Record<string, string>>;
  /** Redis's arguments as the unit has them, with quotes and variables. */
  readonly argumentText: string;
  readonly dropInFile: string;
}

const textOf = (file: string): string => (existsSync(file) ? readFileSync(file, 'utf8') : '');

/** Returns null if the unit runs another program, or a Sentinel. */
function redisUnitOf(given: string): RedisUnit | null {
  const properties = propertiesOf(given);
  const { Id: name = given, FragmentPath: fragment = '', DropInPaths: dropIns = '' } = properties;
  const dropInFile = `${unitPath(name)}.d/${DROP_IN}`;
  const text = [fragment, ...dropIns.split(' ')]
    .flatMap((file) => (file === dropInFile ? [] : textOf(file)))
    .join('\n');
  const command =
    text
      .replaceAll('\\\n', ' ')
      .match(/(?<=^\s*ExecStart\s*=).*/gm)
      ?.at(-1) ?? '';
  const match = COMMAND.exec(command.trim());
  if (match === null || command.includes('--sentinel')) return null;
  const files = (outputOf('systemctl', 'show', '--property=EnvironmentFiles', name) ?? '').match(
    /\/.*(?= \(ignore)/g,
  );
  const variables = { ...variablesOfUnit(name), ...parseVariables((files ?? []).map(textOf).join('\n')) };
  return { name, properties, variables, argumentText: match[1] ?? '', dropInFile };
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

export const isRunning = ({ properties }: RedisUnit): boolean => properties['SubState'] === 'running';

/** The arguments that the drop-in gives to kvraft, as systemd expands them. */
export function argumentsIn({ name, variables }: RedisUnit, text: string): string[] {
  const instance = /@(.*)\.service$/.exec(name)?.[1] ?? '';
  return (
    splitLine(text.replaceAll(/%[iI%]/g, (specifier) => (specifier === '%%' ? '%' : instance))) ?? []
  ).flatMap((word) =>
    /^\$\w+$/.test(word)
      ? (splitLine(variables[word.slice(1)] ?? '') ?? [])
      : word.replaceAll(/\$\$|\$\{(\w+)\}/g, (_, variable?: string) =>
          variable === undefined ? '$' : (variables[variable] ?? ''),
        ),
  );
}

export const kvraftArguments = ({ argumentText }: RedisUnit, flags: readonly string[]): string =>
  [argumentText.replaceAll(/\s*--(?:supervised|daemonize) \w+/g, ''), OWN_FLAGS, ...flags].join(' ').trim();

export const dropInText = (
  argumentText: string,
): string => `# Written by kvraft install --redis. To undo it, see docs/redis-server.md#go-back-to-redis.
[Service]
# kvraft sends no notification, and stays in the foreground.
Type=exec
PIDFile=
ExecStart=
ExecStart=/usr/bin/env kvraft redis-server ${argumentText}
# A restart cannot fix an invalid configuration or damaged data.
RestartPreventExitStatus=${exitCodes.usage} ${exitCodes.damaged}
# Node.js cannot run under these restrictions.
MemoryDenyWriteExecute=no
NoExecPaths=
RestrictAddressFamilies=
SystemCallFilter=
`;
