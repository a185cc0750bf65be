import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { RedisSurvey, ServerSurvey, Survey } from '../../server/admin/adoption-requests.ts';
import { parseConfig } from '../../server/config/config.ts';
import { endpointsOf } from '../../server/config/configured-address.ts';
import { configFileText } from '../config/new-config.ts';
import { planAdoption, type PlanOptions } from './adoption-plan.ts';
import { entryOf, portable } from './bundles.ts';

const redis: RedisSurvey = { addresses: null, port: 6_379, tls: null, socket: null, isOpen: false };

const surveyOf = (changes: readonly Partial<ServerSurvey>[], isAnonymous = false): Survey => ({
  ...{ clusterId: 'c', arePlacesReplicated: false, isAnonymous, hasSharedAdministrator: true, users: [] },
  servers: changes.map((change, id) => ({
    ...{ id, dataDirectory: `/data/server-${id}`, host: 'localhost', bind: null, logPort: 9_000 },
    ...{ clients: ['kvraft:8000'], settings: {}, requiresSecret: true, tls: null, redis: null },
    ...{ isManaged: false, isInContainer: false },
    ...change,
  })),
});

/** The text of each server's configuration. */
function textsOf(survey: Survey, hosts: string[], options: PlanOptions = {}): string[] {
  const { servers } = planAdoption(survey, hosts, options);
  const entries = servers.map((server) => entryOf(server.id, endpointsOf(server)));
  return servers.map(({ settings }) => configFileText(entries, settings));
}

const configsOf = (...args: Parameters<typeof textsOf>) =>
  textsOf(...args).map((text) => parseConfig(text, '/etc/config.json'));

const portsOf = (...args: Parameters<typeof textsOf>): string[] =>
  configsOf(...args)[0]!
    .servers.map(endpointsOf)
    .map(({ host, logPort, clients }) => [host, logPort, ...clients].join(' '));

test('a Redis keeps its port, and the ports that it lacks give way to that and to each other', () => {
  const survey = surveyOf([{ redis: { ...redis, port: 8_000 }, clients: ['kvraft:40001'], logPort: 40_002 }]);
  assert.deepEqual(portsOf(survey, ['a', 'a', 'b'], { httpPort: 8_200 }), [
    'a 9000 kvraft:8001 http:8200 etcd:2379 redis:8000',
    'a 9001 kvraft:8002 http:8201 etcd:2380 redis:8003',
    'b 9000 kvraft:8001 http:8200 etcd:2379 redis:8000',
  ]);
});

test('the hosts must name the running servers as the cluster does, so that none is added twice', () => {
  const survey = surveyOf([{ host: 'KV-0' }, { id: 4, host: 'kv-4' }]);
  assert.throws(() => planAdoption(survey, ['10.0.0.1', '10.0.0.2'], {}), /server 0 runs at KV-0/);
  const servers = planAdoption(survey, ['new', 'kv-4', 'kv-0'], {}).servers;
  assert.deepEqual(
    servers.map(({ id, hostname, adoption }) => [id, hostname, adoption !== null]),
    [
      [0, 'KV-0', true],
      [4, 'kv-4', true],
      [5, 'new', false],
    ],
  );
  assert.equal(planAdoption(survey, [], {}).servers.length, 2);
});

test('a server that only its own machine could reach stays closed to legacy clients from others', () => {
  for (const server of [{ bind: 'localhost' }, { redis: { ...redis, addresses: ['localhost'] } }])
    for (const { legacyAccess, servers } of configsOf(surveyOf([server], true), ['a', 'b']))
      assert.deepEqual([legacyAccess?.addresses, servers[0]?.bind], [['localhost'], null]);
  const container = surveyOf([{ isInContainer: true }], true);
  assert.throws(() => planAdoption(container, ['a'], {}), /--legacy-address/);
  assert.deepEqual(
    configsOf(container, ['a'], { legacyAddress: ['172.17.0.1'] })[0]?.legacyAccess?.addresses,
    ['172.17.0.1'],
  );
});

test('new servers get the shared settings, and nothing of the machine of the first', () => {
  const tls = { port: 6_380, cert: '/tls/a.pem', key: '/tls/a.key' };
  const settings = { clientThreads: 2, httpHosts: ['kv.example'], auditLog: { file: '/home/a/audit.log' } };
  const args: Parameters<typeof textsOf> = [surveyOf([{ redis: { ...redis, tls }, settings }]), ['a', 'b']];
  const replacement = parseConfig(portable(textsOf(...args)[0]!), 'config.json');
  assert.deepEqual(
    [...configsOf(...args), replacement].map((config) => [
      config.clientThreads,
      config.httpHosts,
      config.audit?.file,
      config.legacyAccess?.redisTls?.key,
    ]),
    [
      [2, ['kv.example'], '/var/log/kvraft/audit.log', '/etc/redis.key'],
      [0, ['kv.example'], '/var/log/kvraft/audit.log', undefined],
      [2, ['kv.example'], '/var/log/kvraft/audit.log', undefined],
    ],
  );
});

test("legacy clients can use the other servers only if they could use the first one's host", () => {
  const follows = (address: string, host: string, resolved: string[] = []): unknown => {
    const survey = surveyOf([{ redis: { ...redis, addresses: ['127.0.0.1', address] } }]);
    const [{ settings } = { settings: {} }] = planAdoption(survey, [host, 'b'], {}, resolved).servers;
    return (settings as { legacyAccess: { hostname: boolean } }).legacyAccess.hostname;
  };
  assert.deepEqual(
    [
      follows('10.0.0.10', '10.0.0.10'),
      follows('10.0.0.10', 'a', ['10.0.0.10']),
      follows('172.17.0.1', '10.0.0.10'),
    ],
    [true, true, false],
  );
});

test('clients that leave the only port of a Redis with TLS are said to need a token', () => {
  const tls = { port: 6_380, cert: '/tls/a.pem', key: '/tls/a.key' };
  const notesFor = (port: number): string =>
    planAdoption(surveyOf([{ redis: { ...redis, port, tls } }]), ['a'], {}).notes.join('\n');
  assert.match(notesFor(0), /cluster's Redis port\. .*a token from kvraft token create/);
  assert.doesNotMatch(notesFor(6_379), /token/);
});
