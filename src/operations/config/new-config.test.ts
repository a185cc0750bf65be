import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { parseConfig } from '../../server/config/config.ts';
import { plainServers } from '../../server/config/plain-config.ts';
import { createConfig } from './new-config.ts';

test('a configuration from init needs all of its servers to found a cluster', (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const file = join(directory, 'config.json');
  createConfig(file, plainServers(['a.example', 'b.example', 'c.example']), false);
  assert.equal(parseConfig(readFileSync(file, 'utf8'), file).replica.foundingWaitMs, Infinity);
});
