/** The record of a cluster without initial users. */
import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { silentLogger } from '../../base/logger.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { FailureLog } from '../../common/failure-log.ts';
import { nodeVfs } from '../../storage/wal/node-vfs.ts';
import { parseConfig, type ClusterConfig } from '../config/config.ts';
import { plainServers } from '../config/plain-config.ts';
import { knownAddresses } from '../runtime/open-server.ts';
import { ClusterRecord, RECORD_FILE, withCurrentMembers } from './cluster-record.ts';

const at = (host: string) => ({ host, logPort: 9_000, clients: ['kvraft:8000'] });
const hostsOf = ({ servers }: ClusterConfig): string => servers.map(({ hostname }) => hostname).join(' ');

test('the recorded members precede the configured ones, until the file is edited or the data is lost', (t) => {
  const path = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  t.after(() => rmSync(path, { recursive: true }));
  const configOf = (...hosts: string[]): ClusterConfig =>
    parseConfig(JSON.stringify({ path, servers: plainServers(hosts) }), 'config.json');
  const config = configOf('removed', 'own', 'old');
  mkdirSync(join(path, 'server-1'));
  const record = new ClusterRecord(config, 1);
  record.update(['own', 'moved', 'added'].map((host, index) => ({ id: index + 1, at: at(host) })));

  for (const serverId of [1, null])
    assert.equal(hostsOf(withCurrentMembers(config, serverId)), 'own moved added removed');
  assert.equal(hostsOf(record.afterDataLoss), 'removed own old');
  assert.equal(hostsOf(withCurrentMembers(config, 2)), 'removed own old');
  assert.equal(hostsOf(withCurrentMembers(configOf('removed', 'own', 'edited'))), 'removed own edited');
  writeFileSync(join(path, 'server-1', RECORD_FILE), '{');
  assert.equal(hostsOf(withCurrentMembers(config, 1)), 'removed own old');
});

test('an edited address stays pending over restarts, and a recorded member is not taken for a configured one', (t) => {
  const path = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  t.after(() => rmSync(path, { recursive: true }));
  const directory = join(path, 'server-0');
  mkdirSync(directory);
  const logger = FailureLog.of(silentLogger, nodeClock);
  /** Runs server 0 in a cluster that keeps its addresses. */
  const run = (...hosts: string[]) => {
    const config = parseConfig(JSON.stringify({ path, servers: plainServers(hosts) }), 'config.json');
    const record = new ClusterRecord(config, 0);
    const known = knownAddresses({ config: record.config, record, serverId: 0, logger }, nodeVfs, directory);
    assert.ok(known !== null);
    const { changed, servers } = known.addresses;
    known.update({ own: { ...known.own, isReplicated: true }, isReplicated: true, unsettled: known.changed });
    record.update(['own', 'old', 'added'].map((host, id) => ({ id, at: at(host) })));
    return [[...(changed ?? [])], [...servers.values()].map(({ host }) => host)];
  };
  run('own', 'old');
  for (const restart of ['first', 'second'])
    assert.deepEqual(run('own', 'edited'), [[1], ['own', 'edited']], restart);
});
