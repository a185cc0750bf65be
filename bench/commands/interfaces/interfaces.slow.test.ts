import assert from 'node:assert/strict';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { startKvraft, suites } from './interfaces.ts';
import { Clients, operationsIn } from './suite.ts';

for (const [name, suite] of Object.entries(suites))
  test(`every operation of ${name} has either a cycle that works, or a reason for having none`, async () => {
    using folder = mkdtempDisposableSync(join(tmpdir(), 'kvraft-bench-'));
    await using server = await startKvraft(suite, folder.path);
    const timed = new Set(Object.keys(suite.cycles).flatMap(operationsIn));
    const isExcused = (each: string) => Object.values(suite.untimed).some((pattern) => pattern.test(each));
    assert.deepEqual(
      (await suite.operations(server.port)).filter((each) => timed.has(each) === isExcused(each)),
      [],
    );
    await using clients = await Clients.open(suite, server.port, { clients: 2, valueBytes: 8 });
    // The second run shows that a cycle can be repeated.
    for (const cycle of Object.values(suite.cycles)) for (const ms of [0, 0]) await clients.turn(cycle, ms);
  });
