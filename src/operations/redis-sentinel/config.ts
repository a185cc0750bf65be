/** Reads a `sentinel.conf`. The directives that it shares with `redis.conf` are those of `redis-server`. */
import { accessSync, constants } from 'node:fs';
import { resolve } from 'node:path';
import { decodeUtf8 } from '../../base/byte-strings.ts';
import { KvraftError, messageOf } from '../../common/errors.ts';
import { PORT_MAX } from '../../server/config/listeners.ts';
import type { Endpoint } from '../../server/protocols/redis/cluster-view.ts';
import { readDeclarations } from '../redis-server/acl-file.ts';
import { usersOf, type DeclaredUser } from '../redis-server/acl.ts';
import { defaultSettings } from '../redis-server/settings.ts';
import { readDirectives, refusal, type Directive } from '../redis-server/syntax.ts';
import { applyDirectives, rowOf, type Translation } from '../redis-server/translate.ts';
import { integer, isYes, refuse } from '../redis-server/values.ts';
import type { Environment } from '../../server/config/fields.ts';
import { protectedModeOfEnvironment } from '../../server/config/protected-mode.ts';

const SENTINEL_PORT = 26_379;
const CONNECTIONS_MAX = 10_000;

/** The directives of `redis.conf` that mean something to a process without data. */
const SHARED =
  /^(port|bind|protected-mode|unixsocket.*|maxclients|timeout|tcp-.*|tls-.*|requirepass|user|aclfile|acl-pubsub-default|rename-command|include|dir|loglevel|logfile|pidfile|syslog-enabled|supervised)$/;

export interface Login {
  username: string;
  password: string;
}

export interface KnownSentinel extends Endpoint {
  readonly id: string;
}

/** What one `sentinel monitor` and the directives with its name say. */
export interface GroupConfig {
  /** A byte string. */
  readonly name: string;
  readonly monitored: Endpoint;
  readonly replicas: Endpoint[];
  readonly sentinels: KnownSentinel[];
  readonly login: Login;
  /** The names that the servers have for commands, by the original ones in lower case. */
  readonly renamed: Map<string, string>;
  /** Absolute paths, or empty. */
  readonly scripts: { notification: string; reconfiguration: string };
  /** How long the group can be without a master before that is flagged as down. */
  downAfterMs: number;
  /** The numbers that control a failover by real Sentinels, by their fields in SENTINEL MASTER. They are only reported. */
  readonly reported: Record<string, number>;
}

export interface SentinelConfig {
  readonly process: Translation;
  readonly users: ReadonlyMap<string, DeclaredUser>;
  readonly groups: Map<string, GroupConfig>;
  /** For other Sentinels. */
  readonly login: Login;
  /** An empty host or the port 0 stands for the actual one. */
  readonly announced: { host: string; port: number };
  announcesHostnames: boolean;
  /** Unlike a server, a Sentinel also obeys `daemonize` in a file. */
  isDaemon: boolean;
  /** What was read from standard input, with one byte per character. */
  readonly input: string | null;
  /** Empty if the file has none. */
  id: string;
  /** The names of the directives that have no effect. */
  readonly ignored: Set<string>;
}

const endpointOf = (host: string, port: string): Endpoint => ({
  host: host === '' ? refuse('expected a host') : decodeUtf8(host),
  port: integer(port, 1, PORT_MAX),
});

/** The arguments are those of `sentinel monitor`. Throws with a reason. */
export function newGroup([name = '', host = '', port = '', quorum = '']: readonly string[]): GroupConfig {
  // Events and hello messages separate their fields with these.
  if (!/^[^\0- ,]+$/.test(name)) refuse('expected a master name without spaces or commas');
  return {
    ...{ name, monitored: endpointOf(host, port), replicas: [], sentinels: [] },
    ...{ login: { username: '', password: '' }, renamed: new Map() },
    scripts: { notification: '', reconfiguration: '' },
    downAfterMs: 30_000,
    reported: {
      ...{ 'config-epoch': 0, quorum: integer(quorum, 1) },
      ...{ 'failover-timeout': 180_000, 'parallel-syncs': 1 },
    },
  };
}

interface Option<Target> {
  /** The number of values. */
  readonly count: number;
  readonly apply: (target: Target, values: readonly [string, string, string]) => unknown;
  readonly hasNoEffect?: true;
}

const single = <Target>(apply: (target: Target, value: string) => unknown): Option<Target> => ({
  count: 1,
  apply: (target, [value]) => apply(target, value),
});
const inert = <Target>(apply: (target: Target, value: string) => unknown): Option<Target> => ({
  ...single(apply),
  hasNoEffect: true,
});
const reported = (name: string, min: number): [string, Option<GroupConfig>] => [
  name,
  inert((group, value) => (group.reported[name] = integer(value, min))),
];

/** The options of a group that SENTINEL SET can change too. */
export const SETTABLE = new Map<string, Option<GroupConfig>>([
  ['auth-pass', single(({ login }, value) => (login.password = decodeUtf8(value)))],
  ['auth-user', single(({ login }, value) => (login.username = decodeUtf8(value)))],
  ['down-after-milliseconds', single((group, value) => (group.downAfterMs = integer(value, 1)))],
  ['rename-command', { count: 2, apply: ({ renamed }, [from, to]) => renamed.set(from.toLowerCase(), to) }],
  reported('quorum', 1),
  reported('failover-timeout', 1),
  reported('parallel-syncs', 0),
  ['master-reboot-down-after-period', inert((_group, value) => integer(value, 0))],
  ['primary-reboot-down-after-period', inert((_group, value) => integer(value, 0))],
]);

function executable(path: string): string {
  try {
    accessSync(path, constants.X_OK);
    return path;
  } catch (error) {
    return refuse(`cannot run the script: ${messageOf(error)}`);
  }
}

function groupOptions(directory: string): ReadonlyMap<string, Option<GroupConfig>> {
  const script = (kind: keyof GroupConfig['scripts']): Option<GroupConfig> =>
    single(({ scripts }, value) => (scripts[kind] = executable(resolve(directory, decodeUtf8(value)))));
  const replica: Option<GroupConfig> = {
    count: 2,
    apply: ({ replicas }, [host, port]) => replicas.push(endpointOf(host, port)),
  };
  const sentinel: Option<GroupConfig> = {
    count: 3,
    apply: ({ sentinels }, [host, port, id]) => sentinels.push({ ...endpointOf(host, port), id }),
  };
  return new Map([
    ...SETTABLE,
    ['known-replica', replica],
    ['known-slave', replica],
    ['known-sentinel', sentinel],
    ['notification-script', script('notification')],
    ['client-reconfig-script', script('reconfiguration')],
    reported('config-epoch', 0),
    ['leader-epoch', inert((_group, value) => integer(value, 0))],
  ]);
}

const GLOBAL = new Map<string, Option<SentinelConfig>>([
  [
    'myid',
    single((config, id) => (config.id = /^[!-+--~]{40}$/.test(id) ? id : refuse('expected 40 characters'))),
  ],
  ['announce-ip', single(({ announced }, value) => (announced.host = decodeUtf8(value)))],
  ['announce-port', single(({ announced }, value) => (announced.port = integer(value, 0, PORT_MAX)))],
  ['announce-hostnames', single((config, value) => (config.announcesHostnames = isYes(value)))],
  ['sentinel-user', single(({ login }, value) => (login.username = decodeUtf8(value)))],
  ['sentinel-pass', single(({ login }, value) => (login.password = decodeUtf8(value)))],
  // Host names are always resolved, and SENTINEL SET never changes a script.
  ['resolve-hostnames', single((_config, value) => isYes(value))],
  ['deny-scripts-reconfig', single((_config, value) => isYes(value))],
  ['current-epoch', inert((_config, value) => integer(value, 0))],
]);

/** The words that can follow `sentinel` in a configuration. */
export const sentinelDirectives = (): string[] => ['monitor', ...GLOBAL.keys(), ...groupOptions('').keys()];

function applySentinel(config: SentinelConfig, name: string, values: readonly string[]): void {
  const { groups, ignored } = config;
  const run = <Target>(option: Option<Target>, target: Target, given: readonly string[]): void => {
    if (given.length !== option.count) refuse('wrong number of values');
    option.apply(target, given as [string, string, string]);
    if (option.hasNoEffect) ignored.add(name);
  };
  const global = GLOBAL.get(name);
  if (global !== undefined) return run(global, config, values);
  const [masterName = '', ...rest] = values;
  if (name === 'monitor') {
    if (values.length !== 4) refuse('expected a master name, a host, a port and a quorum');
    if (groups.has(masterName)) refuse('another line has the same master name');
    return void groups.set(masterName, newGroup(values));
  }
  const option = groupOptions(config.process.directory).get(name) ?? refuse('unknown directive');
  const group = groups.get(masterName) ?? refuse('no sentinel monitor has this master name');
  // Old files have no id here. Such a Sentinel introduces itself.
  if (name !== 'known-sentinel' || rest.length !== 2) run(option, group, rest);
}

function applyOwn(config: SentinelConfig, directive: Directive): void {
  const [first = '', ...values] = directive.values;
  try {
    if (directive.name === 'sentinel') applySentinel(config, first.toLowerCase(), values);
    else config.isDaemon = values.length === 0 ? isYes(first) : refuse('wrong number of values');
  } catch (error) {
    if (!(error instanceof KvraftError)) throw error;
    // Only a word like these is certain not to be a password.
    const shown =
      directive.name === 'sentinel' && /^[a-z-]+$/i.test(first) ? `sentinel ${first}` : directive.name;
    throw refusal({ ...directive, name: shown }, error.message);
  }
}

/** Throws `INVALID_CONFIG` with the place and the reason. */
export function readSentinelConfig(
  args: readonly string[],
  workingDirectory: string,
  environment: Environment = {},
): SentinelConfig {
  const { directives, directory, input } = readDirectives(args, workingDirectory);
  const own: Directive[] = [];
  const shared: Directive[] = [];
  const ignored = new Set<string>();
  for (const directive of directives) {
    const { name, values } = directive;
    if (name === 'sentinel' && values.length === 0) continue;
    if (name === 'sentinel' || name === 'daemonize') own.push(directive);
    else if (SHARED.test(name) || rowOf(name) === undefined) shared.push(directive);
    else if (values.some((value) => value.startsWith('--')))
      throw refusal(directive, 'expected a value, but found a flag');
    else ignored.add(name);
  }
  // As in Redis, a Sentinel is open by default (docs/adr/0090-protected-mode.md).
  const isProtected = protectedModeOfEnvironment(environment) ?? false;
  const defaults = { port: SENTINEL_PORT, isProtected, connectionsMax: CONNECTIONS_MAX };
  const process = applyDirectives(shared, directory, { ...defaultSettings(environment), ...defaults });
  const config: SentinelConfig = {
    process,
    users: usersOf(process, readDeclarations(process, directory).lines),
    ...{ groups: new Map(), isDaemon: false, input },
    ...{ login: { username: '', password: '' }, announced: { host: '', port: 0 } },
    ...{ announcesHostnames: false, id: '', ignored: new Set([...ignored, ...process.ignored]) },
  };
  // As in Redis, a directive can precede the `sentinel monitor` to which it refers.
  const rank = ({ values }: Directive): number => (values[0]?.toLowerCase() === 'monitor' ? 0 : 1);
  for (const directive of own.sort((a, b) => rank(a) - rank(b))) applyOwn(config, directive);
  return config;
}
