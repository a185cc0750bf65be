/** Records what a build computes for generated Redis commands. Usage: `record.js <built checkout> <release>`. */
import assert from 'node:assert/strict';
import { resolve } from 'node:path';
import type { Op } from '#dist/api/ops.js';
import { createPrng, type Prng } from '#dist/base/prng.js';
import type * as Table from '#dist/state/redis/table.js';
import { RedisCommands, type RedisProfile } from '#dist/verification/generators/redis-commands.js';
import { moduleOf } from '../../support/built-module.ts';
import { writeRecord, type Step } from './file.ts';
import { ORIGIN, RecordedLog } from './log.ts';
import { isSuccess, observe } from './observer.ts';
import { scenarios } from './scenarios.ts';

const [directory, releaseText] = process.argv.slice(2);
assert(directory !== undefined && releaseText !== undefined, 'usage: record.js <built checkout> <release>');
const [build, release] = [resolve(directory), Number(releaseText)];
const { commandGroups } = await moduleOf<typeof Table>(build, 'state/redis/table.js');
const open = await observe(build);

const ATTEMPTS_MAX = 200;

/** Collections that fit into their record, and collections of several pages. */
const SIZES: Readonly<Record<string, Partial<RedisProfile>>> = {
  small: { members: 6, memberBytes: 0 },
  paged: { members: 60, memberBytes: 300 },
};

/** The commands that add an element to the first key of each type that the generator uses. */
const FILLERS: Readonly<Record<string, (member: string, index: number) => string[]>> = {
  hash: (member, index) => ['hset', 'h0', member, String(index)],
  list: (member) => ['rpush', 'l0', member],
  set: (member) => ['sadd', 'e0', member],
  'sorted-set': (member, index) => ['zadd', 'z0', String(index), member],
  stream: (member, index) => ['xadd', 'x0', `0-${index + 1}`, member, 'v'],
  geo: (member, index) => ['geoadd', 'g0', String(index / 50), String(index / 70), member],
};

class Log {
  readonly #log: RecordedLog;
  readonly #prng: Prng;
  readonly #generator: RedisCommands;

  constructor(seed: number, group: string, size: Partial<RedisProfile>) {
    this.#prng = createPrng(seed);
    const groups =
      group in FILLERS ? [group] : [group, 'string', ...(group === 'bitmap' ? [] : ['list', 'set'])];
    this.#generator = new RedisCommands(this.#prng, {
      ...size,
      groups,
      hasOnlyIntegers: false,
      mistakes: 0.1,
    });
    this.#log = new RecordedLog(open, release, () => this.#prng.below(10));
    this.#log.batch([this.#request(['sadd', 'pool', ...Array.from({ length: 120 }, (_, i) => String(i))])]);
  }

  get steps(): readonly Step[] {
    return this.#log.steps;
  }

  /** Runs a command until it has succeeded alone and in a batch, and then once in each kind of mixed batch. */
  cover(name: string): void {
    this.#fill();
    const draw = (): string[] => this.#generator.valid(name);
    const succeed = (batchOf: (request: Op) => Op[]): void => {
      for (let attempt = 1; ; attempt++) {
        const request = this.#request(draw());
        const ops = batchOf(request);
        if (isSuccess(this.#log.batch(ops)[ops.indexOf(request)] ?? '')) return;
        assert(attempt < ATTEMPTS_MAX, `${name} does not succeed`);
        if (attempt % 3 === 0) this.#log.batch(this.#random(6));
        if (attempt % 10 === 0) this.#fill();
      }
    };
    for (let i = 0; i < 3; i++) succeed((request) => [request]);
    succeed((request) => [...this.#random(1), request, ...this.#probe()]);
    const repeated = this.#request(draw());
    const set = this.#request(['set', 's0', String(this.#log.number)]);
    const script = this.#request(['eval', 'return redis.pcall(unpack(ARGV))', '0', ...draw()]);
    this.#log.batch([set, repeated, repeated, ...this.#probe()]);
    this.#log.batch([repeated, this.#put(), this.#request(draw()), set, ...this.#probe()]);
    this.#log.batch([
      this.#block([draw(), this.#generator.next(), draw()]),
      script,
      script,
      ...this.#probe(),
    ]);
    this.#log.batch([...this.#random(3), repeated, ...this.#probe()], false);
  }

  #fill(): void {
    const { groups, members, memberBytes } = this.#generator.profile;
    const names = Array.from({ length: members }, (_, i) =>
      `m${i}`.padStart(i % 4 === 0 ? 0 : memberBytes, '.'),
    );
    const fillers = groups.flatMap((group) => FILLERS[group] ?? []);
    this.#log.batch([
      this.#block([
        ...fillers.flatMap((filler) => names.map(filler)),
        ...this.#generator.growth().slice(0, 3),
      ]),
    ]);
  }

  /** Random commands are seeded with the work of the entry so far, so these make that work visible in replies and data. */
  #probe(): Op[] {
    return [
      ['srandmember', 'pool', '2'],
      ['spop', 'pool'],
      ['sadd', 'pool', 'a', 'b', 'c', `n${this.#log.number}`],
    ].map((args) => this.#request(args));
  }

  #random(count: number): Op[] {
    return Array.from({ length: count }, () => this.#request(this.#generator.next()));
  }

  /** A write of another protocol, to one of the Redis keys or to an unrelated key. */
  #put(): Op {
    const key = this.#prng.chance(0.5) ? 'redis/0/s0' : 'plain';
    return {
      op: 'set',
      key,
      value: Buffer.from('12'),
      flags: 0,
      ttlMs: 50 * this.#prng.below(2),
      when: 'always',
    };
  }

  #request(args: string[]): Op {
    const resp = this.#prng.chance(0.5) ? 2 : 3;
    return { op: 'redis', request: { database: 0, resp, origin: ORIGIN, commands: [args] } };
  }

  #block(commands: string[][]): Op {
    return { op: 'redis', request: { database: 0, resp: 2, origin: ORIGIN, commands, watched: [] } };
  }
}

const logs: Record<string, readonly Step[]> = {};
for (const [group, rows] of Object.entries(commandGroups))
  for (const [name, size] of Object.entries(SIZES)) {
    const log = new Log(1 + Object.keys(logs).length, group, size);
    for (const row of rows) log.cover(row.name);
    logs[`${group} commands with ${name} collections`] = log.steps;
  }
for (const [name, write] of Object.entries(scenarios)) {
  const log = new RecordedLog(open, release, () => 1);
  write(log);
  logs[name] = log.steps;
}
const commands = Object.values(commandGroups).flatMap((rows) => rows.map(({ name }) => name));
writeRecord(release, { commands, logs });
