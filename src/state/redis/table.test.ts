import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NO_ORIGIN } from '../../api/redis/request.ts';
import { readRecord } from '#test/released/behavior/file.js';
import { assertError, Redis } from '#test/support/state/redis/redis.js';
import { needsLog, type Command } from './command.ts';
import { commands, findCommand } from './table.ts';

test('at cluster version 3, a later command is unknown in the log and in scripts, and a read names the upgrade', () => {
  const released = new Set(readRecord(3).commands);
  const later = commands.filter(({ name }) => !released.has(name));
  assert(later.length > 0);
  const redis = new Redis({}, 3);
  for (const { name, arity } of later) {
    const words = name.toUpperCase().split('|');
    const complete = Array.from({ length: Math.abs(arity) }, (_, at) => words[at] ?? '1');
    for (const args of [complete, words.slice(0, 1)]) {
      assertError(redis.call(...args), /^ERR unknown command/);
      assertError(redis.call('eval', 'return redis.call(unpack(ARGV))', 0, ...args), /Unknown Redis command/);
      assertError(
        redis.call('eval', 'return redis.acl_check_cmd(unpack(ARGV))', 0, ...args),
        /Invalid command/,
      );
    }
    const request = { database: 0, resp: 2, commands: [complete] } as const;
    assert.throws(
      () => redis.opened.machine.redis.read(request, NO_ORIGIN, 1, null),
      /kvraft upgrade --finish/,
    );
  }
});

test('PFCOUNT and GEORADIUS go through the log only in the forms that can write', () => {
  const lines = ['pfcount a', 'pfcount a b', 'georadius g 0 0 1 m store out', 'georadius store 0 0 1 m asc'];
  assert.deepEqual(
    lines.map((line) => line.split(' ')).map((args) => needsLog(findCommand(args) as Command, args)),
    [true, false, true, false],
  );
});
