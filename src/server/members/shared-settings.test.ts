import assert from 'node:assert/strict';
import { resolve } from 'node:path';
import { test } from 'node:test';
import { RELEASE } from '../../common/releases.ts';
import type { ConfigInput } from '../config/input.ts';
import { parseConfig, type ClusterConfig } from '../config/config.ts';
import { CONFIG_SETTINGS } from '../config/settings.ts';
import { requestSettings } from '../service/effective-settings.ts';
import { configuredSettings } from '../status/configured-settings.ts';
import { sharedSettings } from './shared-settings.ts';

const servers = [{ id: 0, clientPort: 1, logPort: 2 }];

/** All cluster-wide settings, with values other than their defaults where possible. */
const shared: Required<
  Omit<
    ConfigInput,
    | 'servers'
    | 'path'
    | 'bind'
    | 'dialect'
    | 'monitors'
    | 'pingIntervalMs'
    | 'deadPings'
    | 'clientThreads'
    | 'memoryBytesMax'
    | 'clusterSecret'
    | 'clusterSecretFile'
    | 'clusterSecretRequired'
    | 'initialUsersFile'
    | 'legacyAccess'
    | 'replicationTls'
  >
> = {
  engine: 'raft',
  tls: { cert: 'a.pem', key: 'a.key', ca: 'ca.pem', clientCertAuth: true },
  auditLog: { file: 'logs/audit.log', reads: ['geheim/ü'], writes: [''] },
  httpHosts: ['kv.example'],
  protectedMode: false,
  publicMetrics: true,
  publicSentinel: true,
  requestTimeoutMs: 1_234,
  keyBytesMax: 99,
  valueBytesMax: 9_999,
  connectionsMax: 77,
  heartbeatIntervalMs: 60,
  electionTimeoutMs: 700,
  diskStallMsMax: 3_000,
  leaseReads: true,
  logBytesMax: 2_000_000,
  unflushedBytesMax: 3_000_000,
  historyMsMax: 900_000,
  historyBytesMax: 50_000_000,
  etcdCompacts: false,
  etcdMemberPrefix: 'etcd-',
  redisVersion: '7.4.0',
  redisMasterName: 'mymaster',
  redisAnnounce: ['kv-{id}.example.com'],
  sentinelAnnounce: ['0=example.com:36379'],
  scrubIntervalMs: 3_600_000,
  uncommittedBytesMax: 4_000_000,
  founding: 'all',
  finishUpgrade: 'manual',
};

test('a joining server gets every cluster-wide setting but uses its own files', () => {
  const config = parseConfig(JSON.stringify({ ...shared, servers, path: '/old/data' }), '/old/config.json');
  const environment = { KVRAFT_TLS_CERT: 'b.pem', KVRAFT_TLS_KEY: 'b.key', KVRAFT_TLS_CA: 'ca.pem' };
  const sent = JSON.stringify({ ...sharedSettings(config, RELEASE), servers });
  const joined = parseConfig(sent, '/new/config.json', { environment });
  const tls = {
    cert: resolve('b.pem'),
    key: resolve('b.key'),
    ca: resolve('ca.pem'),
    clientCertAuth: true,
    mode: 'require',
  };
  assert.deepEqual(joined, {
    ...config,
    file: resolve('/new/config.json'),
    path: resolve('/new/data'),
    tls,
    explicit: { ...shared, tls },
    audit: config.audit && { ...config.audit, file: resolve('/new/logs/audit.log') },
    variables: Object.keys(environment),
  });
});

test('a joining server keeps the higher default for Redis values, unless valueBytesMax is set', () => {
  const joined = (settings: object): number[] => {
    const config = parseConfig(JSON.stringify({ ...settings, servers }), '/old/config.json');
    const sent = JSON.stringify({ ...sharedSettings(config, RELEASE), servers });
    const { valueBytesMax, redisValueBytesMax } = requestSettings(
      parseConfig(sent, '/new/config.json').fileSettings,
    );
    return [valueBytesMax, redisValueBytesMax];
  };
  assert.deepEqual(joined({}), [2 ** 20, 2 ** 24]);
  assert.deepEqual(joined({ valueBytesMax: 2 ** 20 }), [2 ** 20, 2 ** 20]);
});

test('an absolute audit log path is shared with a joining server unless its environment overrides it', () => {
  const file = resolve('/var/log/audit.log');
  const config = parseConfig(JSON.stringify({ servers, auditLog: { file } }), '/old/config.json');
  const sent = JSON.stringify({ ...sharedSettings(config, RELEASE), servers });
  assert.equal(parseConfig(sent, '/new/config.json').audit?.file, file);
  const own = resolve('/elsewhere/audit.log');
  const environment = { KVRAFT_AUDIT_LOG_FILE: own };
  assert.equal(parseConfig(sent, '/new/config.json', { environment }).audit?.file, own);
});

test('a joining server sizes its buffers for its own memory, unless they are set', () => {
  const small = { memoryBytesMax: '512MiB', unflushedBytesMax: 3_000_000, servers };
  const config = parseConfig(JSON.stringify(small), '/old/config.json');
  const sent = JSON.stringify({ ...sharedSettings(config, RELEASE), servers });
  const { replica } = parseConfig(sent, '/new/config.json', {
    environment: { KVRAFT_MEMORY_BYTES_MAX: '8Gi' },
  });
  assert.ok(config.replica.logBytesMax < 2 ** 24);
  assert.deepEqual([replica.logBytesMax, replica.dirtyBytesMax], [192 * 2 ** 20, 3_000_000]);
});

test('a joining server chooses the defaults that depend on its memory or disk', () => {
  const sent = sharedSettings(parseConfig(JSON.stringify({ servers }), '/old/config.json'), RELEASE);
  for (const name of ['historyBytesMax', 'logBytesMax', 'unflushedBytesMax', 'connectionsMax'])
    assert.ok(!(name in sent), name);
});

/** A configuration that spells out the default of each cluster-wide setting. */
function explicitDefaults(): ClusterConfig {
  const plain = parseConfig(JSON.stringify({ servers }), 'config.json');
  const defaults = CONFIG_SETTINGS.filter(([name, { scope }]) => scope !== 'machine' && plain[name] !== null);
  const settings = Object.fromEntries(defaults.map(([name]) => [name, plain[name]]));
  return parseConfig(JSON.stringify({ ...settings, servers }), 'config.json');
}

test('a joining server keeps an explicit value that equals the default, whatever its memory', () => {
  const config = explicitDefaults();
  const sent = JSON.stringify({ ...sharedSettings(config, RELEASE), servers });
  const joined = parseConfig(sent, 'config.json', { environment: { KVRAFT_MEMORY_BYTES_MAX: '256MiB' } });
  assert.deepEqual(joined.explicit, { ...config.explicit, memoryBytesMax: 256 * 2 ** 20 });
  assert.deepEqual([joined.replica, joined.connectionsMax], [config.replica, config.connectionsMax]);
  assert.deepEqual(configuredSettings(joined, {}), configuredSettings(config, {}));
});

test('a joining server gets no default as an explicit value', () => {
  assert.deepEqual(sharedSettings(parseConfig(JSON.stringify({ servers }), 'config.json'), RELEASE), {});
});

test('a joining server gets durations as numbers, and the settings from variables', () => {
  const environment = { KVRAFT_KEY_BYTES_MAX: '300', KVRAFT_CLUSTER_SECRET: 'secret' };
  const config = parseConfig(JSON.stringify({ servers, HistoryMsMax: '2h' }), 'config.json', { environment });
  assert.deepEqual(sharedSettings(config, RELEASE), { historyMsMax: 7_200_000, keyBytesMax: 300 });
});

test('a joining server gets protectedMode only from cluster version 7 on', () => {
  const environment = { KVRAFT_PROTECTED_MODE: 'false' };
  const config = parseConfig(JSON.stringify({ servers }), 'config.json', { environment });
  assert.deepEqual(sharedSettings(config, 6), {});
  assert.deepEqual(sharedSettings(config, 7), { protectedMode: false });
});
