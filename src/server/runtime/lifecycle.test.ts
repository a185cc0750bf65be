import assert from 'node:assert/strict';
import { test } from 'node:test';
import { closeMember, type MemberParts } from './lifecycle.ts';

test('the data directory is unlocked after closing, unless closing the log failed', async () => {
  for (const failure of [null, new Error('EIO')]) {
    const calls: string[] = [];
    const closing = (name: string, error: Error | null = null) => ({
      close: (done: (error: Error | null) => void) => {
        calls.push(name);
        done(error);
      },
    });
    const parts = {
      replica: { stop: () => calls.push('replica') },
      transport: closing('transport'),
      wal: { ...closing('log', failure), durableIndex: 1 },
      store: { ...closing('state'), setLogDurable: () => undefined },
      lock: { release: () => calls.push('lock') },
    };
    await closeMember(parts as unknown as MemberParts);
    const all = ['replica', 'transport', 'log', 'state', 'lock'];
    assert.deepEqual(calls, failure === null ? all : all.slice(0, -1));
  }
});
