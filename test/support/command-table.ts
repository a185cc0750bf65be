/** One valid invocation of every command. Tests check this table against the command line's own. */
import { Command } from 'commander';
import { loadCommands } from '#dist/cli/registry/commands.js';

export interface Invocation {
  /** The command with its subcommand, such as `user add`. */
  readonly name: string;
  /** Separated by spaces. `{name}` stands for a value that the test provides. */
  readonly args: string;
  /**
   * The port on which the command contacts a cluster. `status` is the peer port with a configuration file, and otherwise
   * the client port. `join` is the peer port, without the usual options.
   */
  readonly port: 'client' | 'peer' | 'status' | 'join' | 'etcd' | 'http' | null;
  /** The content of standard input. `{backup}` stands for a backup. */
  readonly input?: string;
  readonly env?: Readonly<Record<string, string>>;
  /** For a command that keeps running, the output that shows that it works. */
  readonly until?: RegExp;
}

type Details = Omit<Invocation, 'name' | 'args' | 'port'>;

const on =
  (port: Invocation['port']) =>
  (name: string, args = '', details: Details = {}): Invocation => ({ name, args, port, ...details });
const [client, peer, status, local] = [on('client'), on('peer'), on('status'), on(null)];

const asAda = { env: { KVRAFT_USER: 'ada', KVRAFT_PASSWORD: 'second' } };
/** Enough fields that the hash is stored in pages, which a restore keeps in a temporary file. */
const FIELDS = Array.from({ length: 100 }, (_, at) => `field-${at} ${'v'.repeat(100)}`).join(' ');
const HISTORY = '{"client":"a","kind":"put","key":"k","value":"v","callMs":0,"returnMs":1,"outcome":"ok"}\n';

/** In this order, all of them succeed on a new cluster of one server. */
export const invocations: readonly Invocation[] = [
  client('put', 'k -', { input: '1' }),
  client('cas', 'k 1 2'),
  client('get', 'k'),
  client('get', 'k --at 1'),
  client('getm', 'k'),
  client('append', 'k 0'),
  client('incr', 'k'),
  client('touch', 'k 1h'),
  client('getset', 'k 3'),
  client('put-hash', 'hash v'),
  client('ls'),
  client('range'),
  client('range', '--at 1'),
  client('watch', '--from-version 1 --count 1'),
  client('watch', '--from-version 1 --count 1 --previous'),
  client('history', 'k'),
  client('undo', 'k'),
  client('redis', `HSET hash ${FIELDS}`),
  client('edit', 'k', { env: { EDITOR: 'echo edited >' } }),
  client('lock', 'lock true'),
  client('shell', '', { input: 'get k\n' }),
  client('export'),
  client('export', '--format rdb'),
  client('load', '-', { input: '{"key":"loaded/1","value":"v"}\n' }),
  client('backup', '{volume}/backup'),
  client('backup', '--continuous {volume}', { until: /stored the snapshot/ }),
  client('backup', '--discontinue'),
  client('backup discontinue'),
  client('delete', 'k'),
  client('delete', '--prefix redis/'),
  client('restore', '- --prefix redis/', { input: '{backup}' }),
  client('restore', '{volume}/backup --prefix k'),
  client('restore', '{volume}/backup --prefix k --into old/k --dry-run'),
  client('import redis', 'redis://{otherRedis} --delete-others'),
  on('etcd')('import etcd', '{otherEtcd} --once'),
  on('etcd')('export', 'etcd {otherEtcd} --overwrite --allow-open --prefix loaded/'),

  client('role set', 'reader --read k'),
  client('role set', 'saver --backup'),
  client('role add', 'writer --write k'),
  client('role list'),
  client('user add', 'ada --role admin', { input: 'first\n' }),
  client('user password', 'ada', { input: 'second\n' }),
  client('user roles', 'ada admin reader'),
  client('user list'),
  client('user may', 'ada read k'),
  client('token create', 'ada'),
  client('token list'),
  client('token remove', '{token}'),
  client('auth watch', '', { until: /anonymously/ }),
  client('auth on', '', asAda),
  client('auth off', '', asAda),
  client('auth status'),
  client('user remove', 'ada'),
  client('role remove', 'reader'),
  client('quota add', 'k --keys 5'),
  client('quota set', 'k --keys 10'),
  client('quota list'),
  client('quota remove', 'k'),
  client('settings set', 'redisScriptBytesMax 512MiB'),
  client('settings get', 'redisScriptBytesMax'),
  client('settings list'),
  client('settings reset', 'redisScriptBytesMax'),

  status('status'),
  status('upgrade'),
  status('member list'),
  status('slow-requests'),
  peer('upgrade', '--finish'),
  client('du'),
  client('top'),
  client('compact', '--keep-history'),
  peer('leader transfer', '0'),
  peer('member add', '1 127.0.0.1 --read-replica --client-port {port0} --log-port {port1}'),
  on('join')('server', '1 --join {peer}', {
    env: { KVRAFT_PATH: '{volume}' },
    until: /"reachable /,
  }),
  peer('member move', '1 127.0.0.1'),
  peer('member remove', '1'),
  on('http')('probe', '0'),

  local('backup', '--list {volume}'),
  local('backup', '--deletions {volume}'),
  local('backup', '--verify {volume}/backup'),
  local('backup list', '{volume}'),
  local('backup deletions', '{volume}'),
  local('backup verify', '{volume}/backup'),
  local('check-store', '{volume}/server-1'),
  local('wal dump', '{volume}/server-1'),
  local('init', '--config {volume}/config.json'),
  local('init', '--secure kv-0.example --dir {volume}/secure'),
  local('cert server', 'kv-0.example --dir {volume}/secure'),
  local('cert client', 'reports --dir {volume}/secure'),
  local('context list'),
  local('dev', '', { env: { KVRAFT_PATH: '{volume}/dev' }, until: /Ctrl-C/ }),
  local('cluster', '--config {clusterConfig}', { until: /Ctrl-C/ }),
  local('redis-server', '--port {port0} --dir {volume}', { until: /Ready to accept/ }),
  local('recover', '--config {clusterConfig} --yes'),
  local('monitor', '--config {monitorConfig}', { until: /"listening"/ }),
  // Without a service account, it starts and waits for one. The Kubernetes tests run it to the end.
  local(
    'pod',
    'kvraft-0.servers.default.svc --template {podTemplate} --service-account {volume} --config {volume}/pod.json',
    {
      env: { KUBERNETES_SERVICE_HOST: '127.0.0.1', KUBERNETES_SERVICE_PORT: '{port0}' },
      until: /cannot list the pods/,
    },
  ),
  local('check', '-', { input: HISTORY }),
  local('tester', '--config {config} --only basic/delete'),
  local('lab', '', { until: /Ctrl-C/ }),
  local('sim'),
  local('soak', '--seeds 1 --first-seed 1 --workers 1'),
  local('completion', 'bash'),
];

/**
 * The commands that need a home directory, systemd, a cluster from `init --secure` or replicas of `redis-server`. `test/process/docs/` and
 * `test/third-party/redis/` run them.
 */
export const productionCommands = [
  ...['context add', 'context use', 'context remove', 'install', 'adopt', 'member replace', 'app add'],
  ...['app list', 'app remove', 'cert list', 'token save'],
  ...['cert renew', 'cert rotate-ca', 'secret rotate', 'token recover', 'detach', 'settle'],
];

/** All commands that run without a subcommand, by their full names. */
export async function allCommands(): Promise<Map<string, Command>> {
  const program = new Command('kvraft');
  await loadCommands(program, '');
  const leaves = ({ commands }: Command, before: string): [string, Command][] =>
    commands.flatMap((command) => {
      const name = `${before}${command.name()}`;
      const runsItself = command.commands.length === 0 || command.registeredArguments.length > 0;
      return [...(runsItself ? [[name, command] as [string, Command]] : []), ...leaves(command, `${name} `)];
    });
  return new Map(leaves(program, ''));
}

/** Commands whose output is a log, a stream of data or a dialog, and the tools for testing. */
const UNSTRUCTURED = [
  ...['dev', 'cluster', 'server', 'redis-server', 'pod', 'monitor'],
  ...['export', 'load', 'import redis', 'import etcd', 'edit', 'lock', 'shell', 'completion'],
  ...['wal dump', 'lab', 'sim', 'soak'],
];

/** Commands that change no more than the keys that they name, or a backup. */
const READING = [
  ...['put', 'get', 'delete', 'ls', 'range', 'watch', 'append', 'incr', 'cas', 'getset', 'getm', 'touch'],
  ...['history', 'redis', 'backup', 'put-hash', 'check', 'tester'],
  ...['status', 'slow-requests', 'top', 'du', 'probe', 'check-store'],
];

export const isReading = (name: string): boolean =>
  READING.includes(name) || / (?:list|get|status|may|watch|verify|deletions)$/.test(name);

export const isChanging = (name: string): boolean => !isReading(name) && !UNSTRUCTURED.includes(name);
