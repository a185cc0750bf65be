import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseConfig } from '../config/config.ts';
import { configuredSettings, type ConfiguredSettings } from './configured-settings.ts';

function reported(settings: object, chosen = {}): ConfiguredSettings {
  const text = JSON.stringify({ ...settings, servers: [{ id: 0, clientPort: 1, logPort: 2 }] });
  return configuredSettings(parseConfig(text, 'config.json'), chosen);
}

test('servers agree if they differ only in what each machine can choose, or in how they write a value', () => {
  const own = { memoryBytesMax: '256MiB', connectionsMax: 5, clusterSecret: 'secret', path: 'other' };
  assert.deepEqual(reported({ ...own, electionTimeoutMs: '0.5s', leaseReads: false }), reported({}));
});

test('a default that depends on the machine or the protocol differs from every explicit value', () => {
  for (const [name, value] of Object.entries({
    logBytesMax: 192 * 2 ** 20,
    historyBytesMax: 2 ** 30,
    valueBytesMax: 2 ** 20,
  }))
    assert.deepEqual([reported({})[name], reported({ [name]: value })[name]], [null, value], name);
});

test('a setting that the cluster has set is not reported', () => {
  assert.equal(reported({ keyBytesMax: 9 })['keyBytesMax'], 9);
  assert.ok(!('keyBytesMax' in reported({ keyBytesMax: 9 }, { keyBytesMax: 300 })));
});
