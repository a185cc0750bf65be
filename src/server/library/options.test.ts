import assert from 'node:assert/strict';
import { test } from 'node:test';
import { openReplica } from './open-replica.ts';
import { Ledger } from '#test/support/server/library/ledger.js';
import type { OpenReplicaOptions } from './options.ts';

const servers = [0, 1, 2].map((id) => ({ id, port: 7_000 + id }));
const good = { id: 0, servers, dataDir: '/nowhere/that/exists', stateMachine: new Ledger() };

test('invalid options are rejected with the option name and the reason', async () => {
  const cases: [object, RegExp][] = [
    [{ id: 3 }, /servers: no server has id 3$/],
    [{ id: '0' }, /id: expected an integer, got "0"$/],
    [{ servers: [] }, /servers: must list at least one server$/],
    [{ servers: [{ id: 0 }] }, /servers\[0\]\.port: required setting is missing$/],
    [{ servers: [...servers, { id: 3, port: 7_001 }] }, /servers: duplicate localhost:7001$/],
    [{ servers: [...servers, { id: 1, port: 7_003 }] }, /servers: duplicate id 1$/],
    [{ rebuild: 'false' }, /rebuild: expected true or false, got "false"$/],
    [{ dataDir: '' }, /dataDir: must be a directory path$/],
    [{ dataDir: import.meta.filename }, /the data directory is not writable: EEXIST/],
    [{ electionTimeOutMs: 500, electionTimeoutMs: 500 }, /electionTimeoutMs: duplicate setting$/],
    [{ electionTimeout: 500 }, /electionTimeout: unknown setting; did you mean electionTimeoutMs\?$/],
    [{ electionTimeoutMs: 100 }, /electionTimeoutMs: must be between 200 and 600000, got 100$/],
  ];
  for (const [wrong, message] of cases) {
    const options = { ...good, ...wrong } as OpenReplicaOptions<number>;
    await assert.rejects(openReplica(options), { code: 'INVALID_CONFIG', message });
  }
});

test('a missing options object is rejected', async () => {
  const open = openReplica as unknown as () => Promise<unknown>;
  await assert.rejects(open(), { code: 'INVALID_ARGUMENT', message: /requires an object with id/ });
});

test('a logger without all log methods is rejected', async () => {
  for (const logger of [true, null, { info: () => undefined }]) {
    const options = { ...good, logger } as unknown as OpenReplicaOptions<number>;
    await assert.rejects(openReplica(options), {
      code: 'INVALID_ARGUMENT',
      message: /logger: must have debug$/,
    });
  }
});

test('a state machine with missing methods is rejected', async () => {
  const half = { apply: () => 0, snapshot: () => '', restore: () => undefined };
  const cases: [unknown, RegExp][] = [
    [undefined, /must have apply$/],
    [{ ...half, restore: undefined }, /must have restore$/],
    [{ ...half, expire: () => undefined }, /must have both nextDeadlineMs and expire, or neither$/],
  ];
  for (const [stateMachine, message] of cases) {
    const options = { ...good, stateMachine } as OpenReplicaOptions<number>;
    await assert.rejects(openReplica(options), { code: 'INVALID_ARGUMENT', message });
  }
});
