/** The record of a cluster without initial users. */
import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { parseConfig, type ClusterConfig } from '../config/config.ts';
import { plainServers } from '../config/plain-config.ts';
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
