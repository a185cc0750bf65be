import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AccessScript } from '#test/support/state/access/access-script.js';
import type { QuotaChange } from '../../api/access-change.ts';
import { tooNew } from '../../api/operations.ts';
import { KvStateMachine } from '../machine/machine.ts';
import { MemoryStorage } from '../values/memory-storage.ts';

const set = { action: 'set-quota', prefix: 'a/' } as const;
const remove = { action: 'remove-quota', prefix: 'a/' } as const;

test('a change of a quota applies only while the quota has the limits of its condition', () => {
  const script = new AccessScript(new KvStateMachine(new MemoryStorage()));
  const steps: readonly (readonly [QuotaChange, string])[] = [
    [{ ...set, keys: 1, ifLimits: { keys: 1 } }, 'version-mismatch'],
    [{ ...set, keys: 1, ifLimits: null }, 'ok'],
    [{ ...set, keys: 2, ifLimits: null }, 'version-mismatch'],
    [{ ...set, keys: 2, history: false, ifLimits: { keys: 1, history: true } }, 'ok'],
    [{ ...remove, ifLimits: { keys: 2 } }, 'version-mismatch'],
    [{ ...remove, ifLimits: { keys: 2, history: false } }, 'ok'],
  ];
  for (const [change, status] of steps) assert.equal(script.attempt(change), status, JSON.stringify(change));
});

test('a condition on a quota needs release 7', () => {
  const ops = [{ op: 'access', change: { ...remove, ifLimits: null } }] as const;
  assert.match(tooNew(ops, 6)?.message ?? '', /requires version 7/);
});
