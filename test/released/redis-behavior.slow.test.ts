import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isSuccess } from './behavior/observer.ts';
import { behaviorRecords, opsOf, testLogs } from './behavior/replay.ts';

testLogs('slow');

for (const [release, { commands, logs }] of behaviorRecords) {
  test(`every command of release ${release} succeeds in the record, both alone and in a mixed batch`, () => {
    const [alone, mixed] = [new Set<string>(), new Set<string>()];
    for (const step of Object.values(logs).flat())
      for (const [at, op] of opsOf(step, release).entries()) {
        if (op.op !== 'redis' || op.request === null || op.request.watched !== undefined) continue;
        if (!isSuccess(step.replies[at] ?? '')) continue;
        const [name = '', subcommand = ''] = op.request.commands[0] ?? [];
        const seen = step.replies.length === 1 ? alone : mixed;
        seen.add(name.toLowerCase()).add(`${name}|${subcommand}`.toLowerCase());
      }
    assert(commands.length > 0);
    assert.deepEqual(
      commands.filter((name) => !alone.has(name) || !mixed.has(name)),
      [],
    );
  });
}
