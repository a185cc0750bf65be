import { join } from 'node:path';
import type * as Config from '#dist/server/config/config.js';
import type { ConfigInput } from '#dist/server/config/input.js';
import { DeclarationFiles } from './declaration-files.ts';
import { moduleOf } from '../../support/built-module.ts';
import type { Interface } from './interface.ts';

/** The pretended location of the file. Relative paths are resolved against it. */
const FILE = '/etc/kvraft/config.json';

/** Some defaults are smaller on a machine with less memory. */
export const AMPLE_MEMORY = { KVRAFT_MEMORY_BYTES_MAX: '8GiB' };

/** A configuration that sets every option. */
const everyName = {
  path: 'state',
  servers: [
    {
      id: 3,
      hostname: 'a.example',
      bind: '127.0.0.3',
      clientPort: 8000,
      logPort: 9000,
      rpcPort: 8100,
      memcachedPort: 11211,
      httpPort: 8080,
      etcdPort: 2379,
      redisPort: 6379,
      sentinelPort: 26379,
      dialect: 'redirect-legacy',
      listen: [
        'kvraft:8200',
        'raft-golang:8201',
        'redirect:8202',
        'rpc:8203',
        'memcached:8204',
        'http:8205',
        'etcd:8206',
        'redis:8207',
        'sentinel:8208',
      ],
    },
  ],
  engine: 'primary-backup',
  monitors: [{ id: 1, hostname: 'm.example', bind: '127.0.0.4', port: 9100 }],
  pingIntervalMs: 70,
  deadPings: 7,
  bind: '127.0.0.5',
  httpHosts: ['kv.example'],
  protectedMode: false,
  publicMetrics: true,
  dialect: 'redirect',
  requestTimeoutMs: 20_000,
  keyBytesMax: 300,
  valueBytesMax: 2_000_000,
  connectionsMax: 500,
  clientThreads: 3,
  heartbeatIntervalMs: 60,
  electionTimeoutMs: 700,
  diskStallMsMax: 3_000,
  memoryBytesMax: 1_000_000_000,
  logBytesMax: 100_000_000,
  unflushedBytesMax: 90_000_000,
  uncommittedBytesMax: 80_000_000,
  historyMsMax: 600_000,
  historyBytesMax: 70_000_000,
  etcdCompacts: false,
  redisMasterName: 'mymaster',
  scrubIntervalMs: 3_600_000,
  etcdMemberPrefix: 'etcd-',
  redisVersion: '7.4.0',
  publicSentinel: true,
  leaseReads: true,
  redisAnnounce: ['3=localhost:16379', 'kv-{id}.example'],
  sentinelAnnounce: ['[::1]:36379'],
  founding: 'all',
  finishUpgrade: 'manual',
  tls: { cert: 'cert.pem', key: '/keys/key.pem', ca: 'ca.pem', clientCertAuth: true, mode: 'prefer' },
  clusterSecretFile: 'secret',
  clusterSecretRequired: false,
  initialUsersFile: 'users.json',
  replicationTls: { cert: 'replica.pem', key: 'replica.key', ca: 'redis-ca.pem' },
  legacyAccess: {
    protocols: ['redis', 'etcd', 'http', 'memcached', 'text', 'rpc'],
    plaintext: true,
    addresses: ['127.0.0.3'],
    hostname: true,
    redisTls: { port: 6380, cert: 'redis.pem', key: 'redis.key', ca: 'redis-ca.pem' },
  },
  auditLog: { file: 'audit.log', reads: ['secrets/'], writes: ['config/'] },
} satisfies ConfigInput;

/** Settings that conflict with those in `everyName`, and durations and sizes as strings. */
const alternatives = {
  servers: [{ id: 0, clientPort: 8000, logPort: 9000 }],
  clusterSecret: '0123456789abcdef0123456789abcdef',
  requestTimeoutMs: '20s',
  historyMsMax: '2h',
  memoryBytesMax: '4GiB',
};

/** A handwritten style: only the required settings, with comments and trailing commas. */
const byHand = `// Servers of a test.
{
  "Servers": [
    { "Id": 0, "ClientPort": 8000, "LogPort": 9000 },
    { "id": 1, "hostname": "b.example", "clientport": 8000, "LOGPORT": 9000, },
  ],
}`;

/** The settings that the build supports but this file does not set. A release's record must cover all of them. */
function missingNames(build: string): string[] {
  const [server, monitor] = [everyName.servers[0], everyName.monitors[0]];
  const objects = {
    ConfigInput: { ...everyName, ...alternatives },
    ServerInput: server,
    MonitorInput: monitor,
    TlsInput: everyName.tls,
    LegacyAccessInput: everyName.legacyAccess,
    AuditInput: everyName.auditLog,
  };
  const file = join(build, 'dist', 'server', 'config', 'input.d.ts');
  const files = new DeclarationFiles();
  return Object.entries(objects).flatMap(([name, object]) =>
    files.fieldsOf({ file, name }).filter((known) => !(known in (object ?? {}))),
  );
}

/**
 * The effective settings of a configuration file, including defaults. Internal names that have changed since
 * a release are translated here.
 */
export const configuration: Interface<string | object> = {
  name: 'configuration',
  users: 'clusters with this configuration',
  requests({ build }) {
    const missing = missingNames(build);
    if (missing.length > 0) throw new Error(`give these a value in \`everyName\`: ${missing.join(', ')}`);
    return [everyName, alternatives, byHand];
  },
  async open({ build }) {
    const { parseConfig } = await moduleOf<typeof Config>(build, 'server/config/config.js');
    return {
      answer(config) {
        const text = typeof config === 'string' ? config : JSON.stringify(config);
        const environment = text.includes('memoryBytesMax') ? {} : AMPLE_MEMORY;
        const parsed = parseConfig(text, FILE, { environment });
        const threads = text.includes('clientThreads') && { clientThreads: parsed.clientThreads };
        return { ...settingsOf(parsed), ...threads };
      },
    };
  },
};

/** Leaves out the fields that are internal to the server. */
export function settingsOf(config: Config.ClusterConfig): object {
  const { replica, history, secret, audit } = config;
  return {
    ...pick(config, 'path', 'engine', 'requestTimeoutMs', 'keyBytesMax', 'valueBytesMax', 'connectionsMax'),
    ...pick(config, 'httpHosts', 'publicMetrics', 'etcdCompacts', 'redisMasterName', 'tls'),
    ...pick(
      config,
      'scrubIntervalMs',
      'etcdMemberPrefix',
      'redisVersion',
      'initialUsersFile',
      'publicSentinel',
      'replicationTls',
      'legacyAccess',
      'protectedMode',
    ),
    memoryBytesMax: config.memory.bytesMax,
    redisAnnounce: config.redisAnnounce.map((entry) => pick(entry, 'id', 'host', 'port')),
    sentinelAnnounce: config.sentinelAnnounce.map((entry) => pick(entry, 'id', 'host', 'port')),
    servers: config.servers.map((server) =>
      pick(server, 'id', 'hostname', 'bind', 'clientPort', 'logPort', 'listeners'),
    ),
    monitors: config.monitors.map((monitor) => pick(monitor, 'id', 'hostname', 'bind', 'port')),
    ...pick(config.timings, 'pingIntervalMs', 'deadPings'),
    ...pick(
      replica,
      'heartbeatIntervalMs',
      'electionTimeoutMs',
      'diskStallMsMax',
      'logBytesMax',
      'uncommittedBytesMax',
      'leaseReads',
    ),
    unflushedBytesMax: replica.dirtyBytesMax,
    founding: replica.foundingWaitMs === Infinity ? 'all' : 'majority',
    finishUpgrade: replica.finishUpgradeMs === Infinity ? 'manual' : 'automatic',
    historyMsMax: history.msMax,
    historyBytesMax: history.bytesMax,
    ...(secret && {
      clusterSecret: secret.text,
      clusterSecretFile: secret.file,
      clusterSecretRequired: secret.isRequired,
    }),
    auditLog: audit && pick(audit, 'file', 'reads', 'writes'),
  };
}

const pick = <T extends object>(object: T, ...names: readonly (keyof T)[]): object =>
  Object.fromEntries(names.map((name) => [name, object[name]]));
