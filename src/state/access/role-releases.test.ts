import assert from 'node:assert/strict';
import { test } from 'node:test';
import { run } from '#test/support/state/kv.js';
import { tooNew } from '../../api/operations.ts';
import { encodeBlock } from '../backup/backup-block.ts';
import { KvStateMachine } from '../machine/machine.ts';
import { MemoryStorage } from '../values/memory-storage.ts';
import { namespaces } from '../format/namespaces.ts';

const none = { read: [], write: [], manage: [] };

for (const [name, grants, since] of [
  ['the backup permission', { ...none, backup: true }, 4],
  ['denying commands', { ...none, deny: ['flushall'] }, 4],
  ['allowing commands', { ...none, backup: true, allow: ['monitor'] }, 6],
  ['renaming commands', { ...none, rename: [['keys', 'other']] }, 6],
] as const) {
  test(`${name} needs release ${since}`, () => {
    const ops = [{ op: 'access', change: { action: 'set-role', role: 'saver', grants } }] as const;
    assert.match(tooNew(ops, since - 1)?.message ?? '', new RegExp(`${name} requires version ${since}`));
    assert.equal(tooNew(ops, since), null);
  });

  test(`${name} in a restored role needs release ${since}`, () => {
    const block = encodeBlock([[`${namespaces.role}saver`, Buffer.from(JSON.stringify(grants))]]);
    const backup = 'ab'.repeat(16);
    const statusAt = (release: number): string => {
      const machine = new KvStateMachine(new MemoryStorage());
      machine.load();
      machine.upgrade(release, 1);
      run(machine, { command: 'restore-begin', backup, attempt: 1, version: 100, logTimeMs: 1 }, 1);
      return run(machine, { command: 'restore-block', backup, number: 0, block }, 1).status;
    };
    assert.deepEqual([since - 1, since].map(statusAt), ['malformed', 'restoring']);
  });
}
