import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NO_ORIGIN } from '../../api/redis/request.ts';
import { readRecord } from '#test/released/behavior/file.js';
import { assertError, Redis } from '#test/support/state/redis/redis.js';
import { Permissions } from '../access/permissions.ts';
import { containerOf, needsLog, read, write, type Command } from './command.ts';
import { denialOf } from './dry-run.ts';
import { oneKey } from './key-spec.ts';
import { portRows } from './port-commands.ts';
import { commands, findCommand } from './table.ts';

const SCRIPTING = /^(fcall|function\||script\|show)/;

test('at cluster version 5, functions and SCRIPT SHOW are unknown in the log, and refused in scripts', () => {
  const redis = new Redis({}, 5);
  for (const { name, arity } of commands.filter((row) => SCRIPTING.test(row.name))) {
    const words = name.toUpperCase().split('|');
    const args = Array.from({ length: Math.abs(arity) }, (_, at) => words[at] ?? '1');
    assertError(redis.call(...args), /^ERR unknown (sub)?command/);
    assertError(redis.call('eval', 'return redis.call(unpack(ARGV))', 0, ...args), /not allowed from script/);
  }
});

test('at cluster version 3, a later command is unknown in the log and in scripts, and a read names the upgrade', () => {
  const released = new Set(readRecord(3).commands);
  const later = commands.filter(({ name }) => !released.has(name) && !SCRIPTING.test(name));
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

test('the compiler refuses a row that omits or misspells a fact', () => {
  const [keys, run] = [oneKey('RO'), () => null];
  assert.deepEqual([...read('name', 2, 'fast random', keys, run).flags], ['fast', 'random']);
  // @ts-expect-error The flags start with the speed.
  read('name', 2, 'random', keys, run);
  // @ts-expect-error There is no such flag.
  read('name', 2, 'fast randm', keys, run);
  // @ts-expect-error A write has a quota rule.
  write('name', 2, 'fast', null, keys, run);
  // @ts-expect-error A key has a use.
  oneKey();
});

test('a Sentinel port offers all subcommands of a container, or none', () => {
  for (const { name, flags } of portRows) {
    const first = portRows.find((row) => containerOf(row.name) === containerOf(name));
    assert.equal(flags.has('sentinel'), first?.flags.has('sentinel'), name);
  }
});

test('at cluster version 5, scripts see the permissions of that release for the commands of the port', () => {
  const nothing = new Permissions([
    { read: [], write: [], manage: [], deny: ['slowlog|get', 'latency|reset'] },
  ]);
  const names = [...portRows.map(({ name }) => name), 'pubsub|xchannels', 'config|xnumsub'];
  const denied = (reason: string): string =>
    names
      .filter(
        (name) =>
          denialOf(nothing, { index: 0, databases: 16 }, undefined, [...name.split('|'), 'a'], 5)?.reason ===
          reason,
      )
      .join(' ');
  assert.deepEqual(['command', 'key', 'channel'].map(denied), [
    'psubscribe pubsub|channels pubsub|shardchannels pubsub|numpat config|set config|resetstat acl|log pubsub|xchannels',
    'watch',
    'subscribe ssubscribe pubsub|numsub pubsub|shardnumsub config|xnumsub',
  ]);
});
