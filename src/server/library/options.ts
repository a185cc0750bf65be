import { resolve } from 'node:path';
import { invalid } from '../../common/errors.ts';
import { limits } from '../../common/limits.ts';
import type { Logger } from '../../base/logger.ts';
import { defaultReplicaOptions, type ReplicaOptions } from '../../replication/replica/options.ts';
import type { Address } from '../../replication/net/tcp-sockets.ts';
import { defaultFounding, parseHost, resolveHost } from '../config/bind.ts';
import { ConfigFields } from '../config/fields.ts';
import { PORT_MAX } from '../config/listeners.ts';
import { parseSecret, type SecretConfig } from '../config/secret.ts';
import { parseTlsFiles } from '../config/security.ts';
import { SERVER_ID_MAX } from '../config/config.ts';
import type { TlsFiles } from '../../common/tls/tls-files.ts';
import type { TlsMode } from '../../common/tls/tls-mode.ts';
import type { StateMachine } from './state-machine.ts';
import { protectedModeOfEnvironment } from '../config/protected-mode.ts';

/** The id of a replica and the address at which the other replicas reach it. */
export interface ReplicaAddress {
  /** An integer from 0 to 65535. */
  readonly id: number;
  /** The host name or IP address. Default: `localhost`. */
  readonly host?: string;
  readonly port: number;
  /**
   * The local address to listen on, or `*` for all interfaces. Default: `host` if every entry of `servers` is
   * a loopback address, otherwise all interfaces.
   */
  readonly bind?: string;
}

export interface OpenReplicaOptions<Result> {
  /** The id of this replica in `servers`. */
  readonly id: number;
  /**
   * All replicas, at most 9. The list must be the same on each. Three replicas tolerate one failure; five tolerate two.
   */
  readonly servers: readonly ReplicaAddress[];
  /**
   * A directory for the exclusive use of this replica. It holds the votes and log entries that the other
   * replicas rely on.
   */
  readonly dataDir: string;
  readonly stateMachine: StateMachine<Result>;
  /**
   * Start with an empty data directory and fetch all data from the other replicas, a majority of which must
   * be up. Set this for one start only, when the replica is new to the group or has lost its data.
   */
  readonly rebuild?: boolean;
  /** A pino-compatible logger for the replica's log. By default, nothing is logged. */
  readonly logger?: Logger;
  /** How long a command or a read waits for a majority, in milliseconds. Default: 10,000. */
  readonly requestTimeoutMs?: number;
  /**
   * How long the leader may be silent before an election starts, in milliseconds. The actual timeout is
   * randomized up to twice this value. Default: 500.
   */
  readonly electionTimeoutMs?: number;
  /** The size in bytes of the commands kept in memory and on disk. Reaching it triggers a snapshot. Default: 64 MiB. */
  readonly logBytesMax?: number;
  /**
   * Paths of PEM files that enable mutual TLS between replicas. A peer must present a certificate that `ca`
   * issued for one of the hosts in `servers`. `mode` switches TLS on or off one replica at a time.
   */
  readonly tls?: Required<TlsFiles> & { readonly mode?: TlsMode };
  /**
   * A file with a shared secret that replicas use to authenticate each other. During rotation it may hold
   * several secrets.
   */
  readonly clusterSecretFile?: string;
  /** The shared secret itself, as an alternative to `clusterSecretFile`. */
  readonly clusterSecret?: string;
  /** Set to `false` while rolling out the secret, to accept replicas that do not have it yet. Default: `true`. */
  readonly clusterSecretRequired?: boolean;
  /** Set to `false` to accept replicas on other machines without a secret or TLS. `KVRAFT_PROTECTED_MODE` sets the default, which is `true`. */
  readonly protectedMode?: boolean;
  /**
   * Whether the first start needs `all` replicas, or a `majority` after five seconds, with which replicas that have lost their data can
   * form a second cluster. Default: `all`, unless all replicas are on localhost.
   */
  readonly founding?: 'majority' | 'all';
}

export interface Member extends Address {
  readonly id: number;
  /** The local address or host name to listen on, or null for all interfaces. */
  readonly bind: string | null;
}

/** The validated options. */
export interface ReplicaConfig {
  readonly id: number;
  readonly servers: readonly Member[];
  readonly dataDir: string;
  readonly rebuild: boolean;
  readonly requestTimeoutMs: number;
  readonly replica: ReplicaOptions;
  /** Null if TLS is disabled. */
  readonly tls: ReturnType<typeof parseTlsFiles> | null;
  /** Null if no cluster secret is configured. */
  readonly secret: SecretConfig | null;
  readonly protectedMode: boolean;
}

const MIB = 1024 * 1024;
const REQUEST_TIMEOUT_MS = 10_000;
/** The default is small because the log is kept in the memory of the host application. */
const LOG_BYTES_MAX = 64 * MIB;

/** Throws an `INVALID_CONFIG` error that names the option and the problem. */
export function parseOptions(options: object): ReplicaConfig {
  const top = new ConfigFields('openReplica', '', options);
  const id = top.requiredInteger('id', 0, SERVER_ID_MAX);
  const entries = top.list('servers', 1, limits.serversMax).map((fields) => {
    const server = {
      id: fields.requiredInteger('id', 0, SERVER_ID_MAX),
      ...parseHost(fields, '', 'host'),
      port: fields.requiredInteger('port', 1, PORT_MAX),
    };
    fields.done();
    return server;
  });
  const servers = entries.map((entry) => {
    const { hostname: host, bind } = resolveHost(entry, entries);
    return { id: entry.id, host, port: entry.port, bind };
  });
  const dataDir = top.text('dataDir') ?? '';
  if (dataDir === '') throw top.fault('dataDir', 'must be a directory path');
  const rebuild = top.flag('rebuild') ?? false;
  const requestTimeoutMs = top.integer('requestTimeoutMs', 1, 3_600_000) ?? REQUEST_TIMEOUT_MS;
  const { electionTimeoutMs, heartbeatIntervalMs } = defaultReplicaOptions;
  const founding = top.choice('founding', ['majority', 'all']) ?? defaultFounding(entries);
  const replica = {
    ...defaultReplicaOptions,
    ...(founding === 'all' && { foundingWaitMs: Infinity }),
    electionTimeoutMs:
      top.integer('electionTimeoutMs', 4 * heartbeatIntervalMs, 600_000) ?? electionTimeoutMs,
    logBytesMax: top.integer('logBytesMax', MIB, 16_384 * MIB) ?? LOG_BYTES_MAX,
    // The snapshot is written all at once, so its size must not count as a write backlog.
    dirtyBytesMax: Infinity,
  };
  const tlsFields = top.object('tls');
  const tls = tlsFields && parseTlsFiles(tlsFields);
  tlsFields?.done();
  const secret = parseSecret(top);
  const protectedMode = top.flag('protectedMode') ?? protectedModeOfEnvironment(process.env) ?? true;
  top.done();
  if (!servers.some((server) => server.id === id)) throw top.fault('servers', `no server has id ${id}`);
  const names = servers.flatMap((server) => [
    `id ${server.id}`,
    `${server.host.toLowerCase()}:${server.port}`,
  ]);
  const twice = names.find((name, at) => names.indexOf(name) < at);
  if (twice !== undefined) throw top.fault('servers', `duplicate ${twice}`);
  return {
    id,
    servers,
    dataDir: resolve(dataDir),
    rebuild,
    requestTimeoutMs,
    replica,
    tls,
    secret,
    protectedMode,
  };
}

/** Throws `INVALID_ARGUMENT` if `options` is not an object. */
export function checkGiven(options: unknown): void {
  if (typeof options === 'object' && options !== null) return;
  throw invalid('openReplica requires an object with id, servers, dataDir and stateMachine');
}

/**
 * Throws `INVALID_ARGUMENT` if a method is missing, so that JavaScript users find out at startup and not at
 * the first snapshot.
 */
export function checkStateMachine(machine: unknown): void {
  const methods = machine as Partial<Record<keyof StateMachine, unknown>> | undefined;
  const has = (name: keyof StateMachine): boolean => typeof methods?.[name] === 'function';
  const missing = (['apply', 'snapshot', 'restore'] as const).find((name) => !has(name));
  const half =
    has('nextDeadlineMs') === has('expire') ? undefined : 'both nextDeadlineMs and expire, or neither';
  const lacks = missing ?? half;
  if (lacks !== undefined) throw invalid(`openReplica: stateMachine: must have ${lacks}`);
}

/**
 * Throws `INVALID_ARGUMENT` if a log method is missing, which would otherwise stop the replica at its first message.
 */
export function checkLogger(logger: unknown): void {
  const methods = logger as Partial<Record<keyof Logger, unknown>> | null;
  const missing = (['debug', 'info', 'warn', 'error'] as const).find(
    (name) => typeof methods?.[name] !== 'function',
  );
  if (missing !== undefined) throw invalid(`openReplica: logger: must have ${missing}`);
}
