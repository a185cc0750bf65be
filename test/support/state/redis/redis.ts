import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import type { SettingValues } from '#dist/api/settings.js';
import { Work } from '#dist/state/redis/work.js';
import { textOf } from '#dist/base/byte-strings.js';
import { RELEASE } from '#dist/common/releases.js';
import { checkSaved, Client, expire, open, setClock, type Opened } from '../kv.ts';
import { namespaces, prefixRange } from '#dist/state/format/namespaces.js';
import type { Op } from '#dist/api/ops.js';
import type { HistoryLimits } from '#dist/state/history/history.js';
import type { KvOptions } from '#dist/state/options.js';
import type { OpResult } from '#dist/api/replies.js';
import type { RedisRequest } from '#dist/api/redis/request.js';
import { parseFrame, type Frame } from '#dist/verification/sim/redis/resp-frames.js';

export const EPOCH_MS = 1_800_000_000_000;

export type Parsed = null | number | string | Error | Parsed[];

/** A state machine with one Redis client, whose requests all go through the log. */
export class Redis {
  readonly opened: Opened;
  readonly client: Client;
  nowMs = 1;
  user = '';

  constructor(options: Partial<KvOptions> = {}, release = RELEASE, limits?: HistoryLimits) {
    this.opened = open(options, undefined, limits);
    this.opened.machine.upgrade(release, 0);
    setClock(this.opened.machine, EPOCH_MS, 0);
    this.client = new Client(this.opened.machine);
  }

  opOf(request: Pick<RedisRequest, 'commands'> & Partial<RedisRequest>): Op {
    const origin = { user: this.user, epochMs: EPOCH_MS, isLeader: true };
    return { op: 'redis', request: { database: 0, resp: 2, origin, ...request } };
  }

  send(request: Parameters<Redis['opOf']>[0]): OpResult {
    return this.client.do(this.nowMs, this.opOf(request));
  }

  call(...args: readonly (string | number)[]): Parsed {
    return replyOf(this.send({ commands: [args.map(String)] }));
  }

  /** Runs a MULTI block. Each command is a line of words. */
  block(lines: readonly string[], watched: RedisRequest['watched'] = []): Parsed {
    return replyOf(this.send({ commands: lines.map((line) => line.split(' ')), watched }));
  }

  /** Applies expire commands until nothing is due within a second. Returns their number. */
  settle(): number {
    const { machine } = this.opened;
    for (let count = 0; ; count++) {
      const dueMs = machine.nextDeadlineMs() ?? Infinity;
      if (dueMs > this.nowMs + 1_000) return count;
      this.nowMs = Math.max(this.nowMs, dueMs);
      expire(machine, this.nowMs);
    }
  }

  /** All stored records and pages. */
  get stored(): unknown[] {
    this.flushPages();
    return [namespaces.record, namespaces.page].flatMap((each) => [
      ...this.opened.storage.range(prefixRange(each)),
    ]);
  }

  /** Makes the storage contain all committed pages. */
  flushPages(): void {
    this.opened.machine.internals.redis.pages.flush();
  }

  get pageCount(): number {
    this.flushPages();
    return [...this.opened.storage.range(prefixRange(namespaces.page))].length;
  }
}

/** Parses the RESP2 reply in a result. */
export function replyOf({ status, value }: OpResult): Parsed {
  assert(value !== undefined, status);
  return parsedOf(parseFrame(textOf(value))?.[0] ?? assert.fail('the reply is incomplete'));
}

function parsedOf({ type, text, items }: Frame): Parsed {
  if (type === '-') return new Error(text);
  if (type === ':') return Number(text);
  if (type.startsWith('null')) return null;
  return type === '*' ? items.map(parsedOf) : text;
}

/** Checks that each batch has the same results, records and pages as its operations have one by one. */
export function assertSameInBatches(batches: readonly (readonly Op[])[], options?: Partial<KvOptions>): void {
  const [together, apart] = [new Redis(options), new Redis(options)];
  for (const [at, ops] of batches.entries()) {
    const nowMs = 1 + 10 * at;
    const results: OpResult[] = [];
    while (results.length < ops.length) {
      const rest = together.client.batch(nowMs, ops.slice(results.length));
      results.push(...rest.filter(({ status }) => status !== 'deferred'));
    }
    for (const [index, op] of ops.entries())
      assert.deepEqual(results[index], apart.client.do(nowMs, op), JSON.stringify(op).slice(0, 500));
    assert.deepEqual(together.stored, apart.stored);
  }
  checkSaved(together.opened);
}

/** Gives all requests of a test limits that can be lower than the settings allow. */
export function lowerSettings(t: TestContext, settings: Partial<SettingValues>): void {
  const begin = Reflect.get(Work.prototype, 'begin');
  t.mock.method(Work.prototype, 'begin', function (this: Work, own: SettingValues, commands: string[][]) {
    begin.call(this, { ...own, ...settings }, commands);
  });
}

export function assertError(reply: Parsed | undefined, pattern: RegExp): void {
  assert(reply instanceof Error, `expected an error, got ${JSON.stringify(reply)}`);
  assert.match(reply.message, pattern);
}

/** A command, and the reply of Redis 7.2 to it. */
export type Exchange = readonly [command: string, reply: Parsed];

/** Splits a command into words. `3*(f# v#)` repeats the words in parentheses, with `#` counting from 0. */
export function wordsOf(command: string): string[] {
  const repeat = (_: string, count: string, words: string): string =>
    Array.from({ length: Number(count) }, (_, at) => words.replaceAll('#', String(at))).join(' ');
  return command.replaceAll(/(\d+)\*\((.*?)\)/g, repeat).split(' ');
}

/** Runs the commands on a new state machine, checks each reply and the saved state, and returns the machine. */
export function assertReplies(exchanges: readonly Exchange[]): Redis {
  const redis = new Redis();
  for (const [command, reply] of exchanges)
    assert.deepEqual([command, redis.call(...wordsOf(command))], [command, reply]);
  checkSaved(redis.opened);
  return redis;
}

/** Like `assertReplies`, for commands that leave a collection of several pages. */
export function assertPagedReplies(exchanges: readonly Exchange[]): void {
  assert.ok(assertReplies(exchanges).pageCount > 2, 'a collection spans several pages');
}
