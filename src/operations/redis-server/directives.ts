/** What kvraft does with each directive of Redis 6 to 8 and Valkey. docs/redis-server.md is generated from this table. */
import { WRITTEN_VERSIONS } from '../../api/redis/rdb/format.ts';
import { SETTINGS } from '../../api/settings.ts';
import { decodeUtf8 } from '../../base/byte-strings.ts';
import { PORT_MAX } from '../../server/config/listeners.ts';
import { parseMaxmemory } from '../../server/protocols/redis/commands/maxmemory.ts';
import { parseOutputLimits } from '../../server/protocols/redis/commands/output-limits.ts';
import { SLOW_LOG_ALIASES, slowLogMin } from '../../server/protocols/redis/commands/parameters.ts';
import { FILE_TUNING, INTERNALS } from '../../server/protocols/redis/commands/tuning.ts';
import { parseSaveRules } from '../../server/protocols/redis/snapshots.ts';
import { splitLine } from '../../server/protocols/redis/wire/resp-parser.ts';
import { normalizeEvents } from '../../state/redis/pubsub.ts';
import { renameCommand } from './renamed-commands.ts';
import { DEFAULT_SAVE_RULES, type Settings } from './settings.ts';
import { COMMAND_LINE, type Directive } from './syntax.ts';
import { fileName, integer, isYes, oneOf, password, primaryOf, refuse } from './values.ts';

export interface Row {
  /** Separated by white space. A `*` stands for any text. The first row that matches applies. */
  readonly names: string;
  readonly action: 'translated' | 'ignored' | 'refused';
  /** The effect, or the reason and the alternative. */
  readonly text: string;
  /** Matches the values that ask for what kvraft does anyway, which it accepts silently. */
  readonly unless?: RegExp;
  /** Whether the log and the status repeat the text, because the user may have to act on it. */
  readonly warns?: true;
  /** Applies the first value. Throws with a reason. */
  readonly apply?: (settings: Settings, value: string, directive: Directive) => unknown;
}

type Apply = NonNullable<Row['apply']>;

/** The text of a directive that needs no explanation. The manual lists only its name. */
export const AS_IN_REDIS = 'as in Redis';

const translated = (names: string, text: string, apply: Apply): Row => ({
  names,
  action: 'translated',
  text,
  apply,
});
const ignored = (names: string, text: string): Row => ({ names, action: 'ignored', text });
const warned = (names: string, unless: RegExp, text: string): Row => ({
  ...ignored(names, text),
  unless,
  warns: true,
});
const refused = (names: string, unless: RegExp | null, text: string): Row => ({
  ...{ names, action: 'refused', text },
  ...(unless !== null && { unless }),
});

/** For an invalid value with which earlier versions started. */
function ignoreValue({ warnings }: Settings, { name, origin }: Directive, reason: string): void {
  warnings.set(name, `${origin}: ignoring ${name}: ${reason}`);
}

/** Applies a yes or no that earlier versions did not check. */
const replicationSwitch =
  (field: 'usesTls' | 'isAnnounced'): Apply =>
  (settings, value, directive) =>
    /^(yes|no)$/i.test(value)
      ? (settings.replication[field] = isYes(value))
      : ignoreValue(settings, directive, 'expected yes or no');

/** A directive with a number that earlier versions did not check. */
const numeric = (
  names: string,
  text: string,
  [min, max]: readonly [number, number],
  set: (settings: Settings, amount: number, name: string) => unknown,
): Row =>
  translated(names, text, (settings, value, directive) =>
    /^-?\d+$/.test(value) && Number(value) >= min && Number(value) <= max
      ? set(settings, Number(value), directive.name)
      : ignoreValue(settings, directive, `expected a number from ${min} to ${max}`),
  );

const ANY = [1, Infinity] as const;

/** The least and the most values of the directives that do not take exactly one. */
export const ARITIES = new Map<string, readonly [min: number, max: number]>([
  ...['bind', 'user', 'replicaof', 'slaveof', 'loadmodule', 'rdma-bind', 'client-output-buffer-limit'].map(
    (name) => [name, ANY] as const,
  ),
  ...[
    'oom-score-adj-values',
    'latency-tracking-info-percentiles',
    'shutdown-on-sigint',
    'shutdown-on-sigterm',
  ].map((name) => [name, ANY] as const),
  ['rename-command', [2, 2]],
  ['save', [0, Infinity]],
  ['sentinel', [0, Infinity]],
  ['write-back', [0, 0]],
  ['skip-unsupported', [0, 0]],
]);

const LOG_LEVELS = { debug: 'debug', verbose: 'info', notice: 'info', warning: 'warn', nothing: 'silent' };
/** The limits of Linux. */
const KEEP_ALIVE_SECONDS_MAX = 32_767;
const BACKLOG_MAX = 2 ** 31 - 1;
const CONNECTIONS_MAX = 1_000_000;
/** The server needs connections of its own while it starts. */
const CONNECTIONS_MIN = 4;

const network: readonly Row[] = [
  translated('port', AS_IN_REDIS, (settings, value) => (settings.port = integer(value, 0, PORT_MAX))),
  translated('bind', AS_IN_REDIS, (settings, value, { values }) => {
    settings.bind = values.length > 1 ? values : (splitLine(value) ?? refuse('unbalanced quotes'));
    // Node.js would take an empty address for all of them.
    if (settings.bind.some((address) => /^(-?$|--)/.test(address))) refuse('expected addresses');
  }),
  translated(
    'protected-mode',
    'the default is `yes`, also in the image, unless `KVRAFT_PROTECTED_MODE` is `false`',
    (settings, value) => (settings.isProtected = isYes(value)),
  ),
  translated('unixsocket', AS_IN_REDIS, ({ socket }, value) => (socket.path = decodeUtf8(value))),
  translated('unixsocketperm', AS_IN_REDIS, ({ socket }, value) => {
    socket.mode = /^0*[0-7]{1,3}$/.test(value)
      ? Number.parseInt(value, 8)
      : refuse('expected an octal mode, such as 770');
  }),
  refused('unixsocketgroup', /^$/, "give the socket's directory that group and the setgid bit instead"),
  translated('maxclients', 'sets `connectionsMax`', (settings, value) => {
    settings.connectionsMax = Math.max(CONNECTIONS_MIN, Math.min(integer(value, 1), CONNECTIONS_MAX));
  }),
  translated(
    'timeout',
    AS_IN_REDIS,
    (settings, value) => (settings.idleSecondsMax = integer(value, 0, SETTINGS.redisIdleMsMax.max / 1_000)),
  ),
  translated(
    'client-output-buffer-limit',
    'the class `pubsub` [limits subscribers](configuration.md#slow-subscribers); other clients are paused instead',
    (settings, _value, directive) => {
      const limits = parseOutputLimits(directive.values.join(' '));
      if (typeof limits === 'string') ignoreValue(settings, directive, limits);
      else settings.outputLimits = { ...settings.outputLimits, ...limits };
    },
  ),
  numeric(
    'tcp-keepalive',
    'the default is 60',
    [0, KEEP_ALIVE_SECONDS_MAX],
    ({ tcp }, seconds) => (tcp.keepAliveMs = 1_000 * seconds),
  ),
  numeric(
    'tcp-backlog',
    'the minimum is 1,024',
    [0, BACKLOG_MAX],
    ({ tcp }, length) => (tcp.backlog = length),
  ),
  refused('rdma-port', /^0$/, 'kvraft has no RDMA: use port'),
  refused('client-default-resp', /^2$/, 'connections start with RESP2: let clients send HELLO 3'),
  refused('socket-mark-id', /^0$/, 'kvraft does not mark its packets: let the firewall match the port'),
  refused('gopher-enabled', /^no$/i, 'kvraft has no Gopher server: remove the directive'),
];

const tls: readonly Row[] = [
  translated('tls-port', AS_IN_REDIS, ({ tls }, value) => (tls.port = integer(value, 0, PORT_MAX))),
  translated(
    'tls-cert-file',
    'the file is reloaded when it changes, and CONFIG SET can name other TLS files',
    ({ tls }, value) => (tls.cert = decodeUtf8(value)),
  ),
  translated('tls-key-file', AS_IN_REDIS, ({ tls }, value) => (tls.key = decodeUtf8(value))),
  translated('tls-ca-cert-file', AS_IN_REDIS, ({ tls }, value) => (tls.ca = decodeUtf8(value))),
  translated(
    'tls-auth-clients',
    'with `yes`, the default, clients need a certificate as well as the password',
    ({ tls }, value) => (tls.wantsCertificate = oneOf(value, ['yes', 'no', 'optional']) === 'yes'),
  ),
  refused(
    'tls-auth-clients-user',
    /^off$/i,
    'certificates do not select a user here: give the users passwords',
  ),
  refused(
    'tls-ca-cert-dir',
    /^$/,
    'concatenate the certificates into one file, and name it in tls-ca-cert-file',
  ),
  refused(
    'tls-key-file-pass',
    /^$/,
    'decrypt the key with `openssl pkey`, and protect it with file permissions',
  ),
  refused(
    'tls-protocols',
    /^$|TLSv1\.2/i,
    'kvraft offers TLS 1.2 and 1.3; for 1.3 alone, set `NODE_OPTIONS=--tls-min-v1.3` instead',
  ),
  refused('tls-ciphers tls-ciphersuites', /^$/, 'set `NODE_OPTIONS=--tls-cipher-list=<ciphers>` instead'),
  translated(
    'tls-prefer-server-ciphers tls-session-* tls-dh-params-file tls-auto-reload-interval',
    'kvraft chooses the cipher and the key exchange itself, and resumes no sessions',
    () => undefined,
  ),
];

const access: readonly Row[] = [
  translated('requirepass', AS_IN_REDIS, (settings, value) => (settings.password = password(value))),
  translated('user', 'a [user](#users)', ({ users }, _value, directive) => users.push(directive)),
  translated(
    'aclfile',
    'a file of [users](#users)',
    (settings, value) => (settings.aclFile = decodeUtf8(value)),
  ),
  translated('acl-pubsub-default', AS_IN_REDIS, (settings, value) => {
    settings.grantsChannels = oneOf(value, ['allchannels', 'resetchannels']) === 'allchannels';
  }),
  translated(
    'rename-command',
    '[renames or denies](#renamed-commands) a command',
    (settings, value, { values }) => renameCommand(settings, value, values[1] ?? ''),
  ),
  translated(
    'enable-debug-command enable-module-command enable-protected-configs enable-debug-assert',
    'kvraft has no DEBUG, no modules, and no CONFIG SET of paths',
    (_settings, value) => oneOf(value, ['no', 'yes', 'local']),
  ),
  translated(
    'hide-user-data-from-log',
    'the log never has values, but a warning can name a key',
    (_settings, value) => isYes(value),
  ),
];

const data: readonly Row[] = [
  translated('include', AS_IN_REDIS, () => undefined),
  translated('dir', AS_IN_REDIS, (_settings, value) => value === '' && refuse('expected a directory')),
  translated('dbfilename', AS_IN_REDIS, ({ files }, value) => (files.snapshot = fileName(value))),
  translated(
    'appendonly',
    'whether to load an append-only file, and to write one with each snapshot',
    ({ files }, value) => (files.isAppendOnly = isYes(value)),
  ),
  translated('save', 'when to [save a snapshot](#snapshots)', (settings, _value, directive) => {
    const rules = parseSaveRules(directive.values.flatMap((value) => splitLine(value) ?? value));
    const earlier = settings.saveRules === DEFAULT_SAVE_RULES ? [] : settings.saveRules;
    if (rules === null) ignoreValue(settings, directive, 'expected pairs of seconds and changes');
    else settings.saveRules = rules.length === 0 ? [] : [...earlier, ...rules];
  }),
  translated(
    'shutdown-on-sigterm shutdown-on-sigint',
    'with `save` or `nosave`, whether that signal saves a snapshot',
    ({ savesAtStop }, _value, { name, values }) => {
      const words = values.join(' ').toLowerCase().split(' ');
      const mode = (['nosave', 'save'] as const).find((each) => words.includes(each)) ?? 'default';
      savesAtStop[name.replace('shutdown-on-', '').toUpperCase()] = mode;
    },
  ),
  translated('appendfilename', AS_IN_REDIS, ({ files }, value) => (files.appendFile = fileName(value))),
  translated('appenddirname', AS_IN_REDIS, ({ files }, value) => (files.appendDirectory = fileName(value))),
  translated(
    'maxmemory maxmemory-policy',
    'the [quota](security.md#caches) on all Redis keys, which applies after the first load',
    (settings, value, { name }) => {
      const limit = parseMaxmemory(name, value);
      settings.maxmemory = typeof limit === 'string' ? refuse(limit) : { ...settings.maxmemory, ...limit };
    },
  ),
  translated('notify-keyspace-events', AS_IN_REDIS, (settings, value) => {
    settings.events = normalizeEvents(value) ?? refuse('expected letters from Ag$lshzxeKEtmdn');
  }),
  translated(
    'slowlog-log-slower-than slowlog-max-len latency-monitor-threshold',
    AS_IN_REDIS,
    ({ slowLog }, value, { name }) => {
      slowLog[name] = integer(value, slowLogMin(name));
    },
  ),
  ...Object.entries(SLOW_LOG_ALIASES).map(([alias, name]) =>
    numeric(
      alias,
      AS_IN_REDIS,
      [slowLogMin(name), Number.MAX_SAFE_INTEGER],
      ({ slowLog }, amount) => (slowLog[name] = amount),
    ),
  ),
  numeric(
    'tracking-table-max-keys',
    AS_IN_REDIS,
    [0, SETTINGS.redisTrackedKeysMax.max],
    (settings, count) => (settings.trackedKeysMax = count),
  ),
  translated(
    'databases',
    'the [number of databases](#databases)',
    (settings, value) => (settings.databases = /^[1-9]\d*$/.test(value) ? Number(value) : 0),
  ),
  warned('proto-max-bulk-len', /^16mb$/i, 'a value can have 16 MiB'),
  refused(
    'cluster-enabled',
    /^no$/i,
    'kvraft has no Redis Cluster: use one server without this directive, and clients without cluster mode',
  ),
  translated('sentinel', 'with the flag `--sentinel`, [runs a Sentinel](redis-replicas.md#sentinels)', () =>
    refuse('this directive is only for a Sentinel: use redis-sentinel, or add the flag --sentinel'),
  ),
  refused(
    'loadmodule *.* search-* ts-* bf-* cf-*',
    null,
    'kvraft has no modules: remove the directive if the application does not use the module',
  ),
  refused('import-mode', /^no$/i, 'use `kvraft import redis` instead'),
];

export const REPLICATION_ROWS: readonly Row[] = [
  translated(
    'replicaof slaveof',
    "[joins that server's cluster](redis-replicas.md)",
    ({ replication }, _, { values }) => (replication.primary = primaryOf(values)),
  ),
  translated(
    'replica-read-only slave-read-only',
    'with `no`, a replica [accepts writes](redis-replicas.md#roles) for the whole cluster',
    ({ replication }, value) => (replication.isReadOnly = isYes(value)),
  ),
  translated(
    'masterauth primaryauth',
    AS_IN_REDIS,
    ({ replication }, value) => (replication.password = decodeUtf8(value)),
  ),
  translated(
    'masteruser primaryuser',
    'must be an [administrator](redis-replicas.md#passwords-and-tls)',
    ({ replication }, value) => (replication.user = decodeUtf8(value)),
  ),
  translated('tls-replication', AS_IN_REDIS, replicationSwitch('usesTls')),
  translated(
    'tls-client-cert-file',
    AS_IN_REDIS,
    ({ replication }, value) => (replication.cert = decodeUtf8(value)),
  ),
  translated(
    'tls-client-key-file',
    AS_IN_REDIS,
    ({ replication }, value) => (replication.key = decodeUtf8(value)),
  ),
  {
    ...warned(
      'tls-client-key-file-pass',
      /^$/,
      'the server uses its own certificate until you decrypt that key with `openssl pkey`',
    ),
    apply: ({ replication }, value) => (replication.isKeyEncrypted = value !== ''),
  },
  translated(
    'replica-announce-ip slave-announce-ip',
    AS_IN_REDIS,
    ({ replication }, value) => (replication.announcedHost = value),
  ),
  numeric(
    'replica-announce-port slave-announce-port',
    AS_IN_REDIS,
    [0, PORT_MAX],
    ({ replication }, amount) => (replication.announcedPort = amount),
  ),
  numeric(
    'replica-priority slave-priority',
    'with 0, the server never [votes](redis-replicas.md#voters) or leads; all other values are equal',
    [0, 2 ** 31 - 1],
    ({ replication }, amount) => (replication.priority = amount),
  ),
  translated(
    'min-replicas-to-write min-slaves-to-write',
    '[refuses writes](redis-replicas.md#voters) without that many replicas',
    ({ replication }, value) => (replication.replicasMin = integer(value, 0)),
  ),
  translated(
    'min-replicas-max-lag min-slaves-max-lag',
    '0 turns that off; other values are equal, because a write waits for a majority',
    ({ replication }, value) => (replication.checksLag = !/^0+$/.test(value)),
  ),
  translated('replica-announced', AS_IN_REDIS, replicationSwitch('isAnnounced')),
];

const operation: readonly Row[] = [
  translated('loglevel', AS_IN_REDIS, (settings, value) => {
    settings.logLevel = LOG_LEVELS[oneOf(value, ['debug', 'verbose', 'notice', 'warning', 'nothing'])];
  }),
  translated(
    'logfile',
    'gets the JSON lines of the log, as standard error does; rotating it needs no signal',
    (settings, value) => {
      settings.logFile = /^\/(dev\/(std(out|err)|fd\/[12])|proc\/(self|1)\/fd\/[12])$/.test(value)
        ? ''
        : decodeUtf8(value);
    },
  ),
  translated('pidfile', AS_IN_REDIS, (settings, value) => (settings.pidFile = decodeUtf8(value))),
  warned('syslog-enabled', /^no$/i, 'kvraft logs to standard error, and to `logfile`'),
  warned('oom-score-adj', /^no$/i, 'set it for the process instead, as with `OOMScoreAdjust` in systemd'),
  warned('availability-zone', /^$/, 'kvraft reports no zone to clients'),
  warned('locale-collate', /^(C|POSIX)?$/, 'SORT and scripts compare strings by their bytes'),
  warned(
    'lua-time-limit busy-reply-threshold',
    /^5000$/,
    'scripts have a work budget instead: raise `redisWorkMsBase` with `kvraft settings set`',
  ),
  warned(
    'client-query-buffer-limit',
    /^(1gb|1073741824)$/i,
    'use the setting `redisCommandBytesMax` instead',
  ),
  warned('maxmemory-clients', /^0$/, "the server's own memory limit applies to clients"),
  warned('acllog-max-len', /^128$/, 'ACL LOG keeps 128 entries after a start: use CONFIG SET'),
  warned(
    'latency-tracking latency-tracking-info-percentiles',
    /^(yes|50 99 99\.9)$/i,
    'INFO always has the percentiles 50, 99 and 99.9',
  ),
  translated(
    'daemonize',
    'works only as a flag, because packages set it in their files; a Sentinel also obeys it there',
    (settings, value, directive) => {
      // Packages set it in their files, and units that run earlier versions with those files expect the foreground.
      const isOn = isYes(value);
      settings.isDaemon = isOn && directive.origin === COMMAND_LINE;
      if (isOn === settings.isDaemon) settings.warnings.delete('daemonize');
      else
        ignoreValue(
          settings,
          directive,
          'kvraft stays in the foreground, unless its command has --daemonize yes',
        );
    },
  ),
  translated(
    'supervised',
    'with `systemd` or `auto`, reports readiness through `systemd-notify`, so the unit needs `NotifyAccess=all`',
    (settings, value, directive) =>
      /^(no|systemd|auto)$/i.test(value)
        ? (settings.isSupervised = !/^no$/i.test(value))
        : ignoreValue(settings, directive, 'kvraft notifies only systemd'),
  ),
  ignored(
    `syslog-* log-format log-timestamp-format always-show-logo set-proc-title proc-title-template crash-*
    oom-score-adj-values disable-thp *-cpulist *_cpulist shutdown-* ignore-warnings use-exit-on-panic watchdog-period debug-context
    req-res-logfile extended-redis-compatibility`,
    'they configure the process of Redis',
  ),
  ignored(FILE_TUNING, 'kvraft syncs every write to its own files, and validates all that it loads'),
  ignored(
    'replica-* slave-* cluster-* slot-migration-* dual-channel-replication-enabled propagation-error-behavior tls-cluster tls-client-*',
    "they apply to Redis's own replication and to Redis Cluster; here no server returns stale data",
  ),
  warned('bind-source-addr', /^$/, 'the system chooses the address of a connection to another server'),
  ignored(`${INTERNALS} rdma-*`, 'they tune the internals of Redis'),
  ignored('slowlog-entry-* commandlog-*', 'kvraft has its own limits for the slow log, and no COMMANDLOG'),
];

/** Redis does not have these. */
const own: readonly Row[] = [
  translated(
    'write-back',
    'writes the data [back for Redis](#go-back-to-redis), and exits',
    (settings) => (settings.writesBack = true),
  ),
  translated(
    'rdb-version',
    'the format that it writes',
    ({ rdb }, value) => (rdb.rdbVersion = oneOf(value, WRITTEN_VERSIONS)),
  ),
  translated(
    'rdb-listpacks',
    'as for [`kvraft export`](command-line.md#rdb-files)',
    ({ rdb }, value) => (rdb.rdbListpacks = oneOf(value, ['padded', 'compact'])),
  ),
  translated(
    'skip-unsupported',
    'loads the data without what kvraft cannot represent',
    (settings) => (settings.skipsUnsupported = true),
  ),
  translated('use-data', 'chooses between two states, when a message asks for it', ({ choices }, value) =>
    choices.push(value),
  ),
];

export const ROWS: readonly Row[] = [
  ...network,
  ...tls,
  ...access,
  ...data,
  ...REPLICATION_ROWS,
  ...own,
  ...operation,
];

export const namesOf = ({ names }: Row): string[] => names.trim().split(/\s+/);
