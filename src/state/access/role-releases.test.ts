import assert from 'node:assert/strict';
import { test } from 'node:test';
import { run } from '#test/support/state/kv.js';
import { tooNew } from '../../api/operations.ts';
import { encodeBlock } from '../backup/backup-block.ts';
import { KvStateMachine } from '../machine/machine.ts';
import { MemoryStorage } from '../values/memory-storage.ts';
import { namespaces } from '../format/namespaces.ts';

const none = { read: [], write: [], manage: [] };

for (const [name, grants] of [
  ['the backup permission', { ...none, backup: true }],
  ['denying commands', { ...none, deny: ['flushall'] }],
] as const) {
  test(`${name} needs release 4`, () => {
    const ops = [{ op: 'access', change: { action: 'set-role', role: 'saver', grants } }] as const;
    assert.match(tooNew(ops, 3)?.message ?? '', new RegExp(`${name} requires version 4`));
    assert.equal(tooNew(ops, 4), null);
  });

  test(`${name} in a restored role needs release 4`, () => {
    const block = encodeBlock([[`${namespaces.role}saver`, Buffer.from(JSON.stringify(grants))]]);
    const backup = 'ab'.repeat(16);
    const statusAt = (release: number): string => {
      const machine = new KvStateMachine(new MemoryStorage());
      machine.load();
      machine.upgrade(release, 1);
      run(machine, { command: 'restore-begin', backup, attempt: 1, version: 100, logTimeMs: 1 }, 1);
      return run(machine, { command: 'restore-block', backup, number: 0, block }, 1).status;
    };
    assert.deepEqual([3, 4].map(statusAt), ['malformed', 'restoring']);
  });
}
