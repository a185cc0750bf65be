/** Replicas of different builds must compute the same replies, work and state from the same log. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Op } from '#dist/api/ops.js';
import { releaseOf } from '#dist/common/releases.js';
import { decodeCommand } from '#dist/state/commands.js';
import { CHECKOUT, isRecorded, readRecord, type Step } from './behavior/file.ts';
import { isSuccess, observe, type Outcome } from './behavior/observer.ts';

const open = await observe(CHECKOUT);

const bytesOf = ({ command }: Step): Buffer => Buffer.from(command, 'latin1');

function opsOf(step: Step, release: number): readonly Op[] {
  const command = decodeCommand(bytesOf(step), release);
  return command?.command === 'batch' ? command.ops : [];
}

function describeOp(op: Op): string {
  if (op.op !== 'redis' || op.request === null) return `the store's ${op.op}`;
  const text = op.request.commands.map((args) => args.join(' ').replaceAll(/\.{4,}/g, '…')).join('; ');
  return JSON.stringify(`${op.request.watched === undefined ? '' : 'MULTI; '}${text}`.slice(0, 120));
}

/** Describes the first operation of a step whose outcome differs from the record. Returns null if nothing differs. */
function firstDifference(step: Step, release: number, actual: Outcome): string | null {
  const ops = opsOf(step, release);
  const differs = (what: string, now: unknown, recorded: unknown): string =>
    `${what} is ${JSON.stringify(now)}, but was ${JSON.stringify(recorded)}. The batch: ${ops.map(describeOp).join(', ')}`;
  let request = 0;
  for (const [at, reply] of step.replies.entries()) {
    const op = ops[at];
    const name = op === undefined ? 'the log command' : describeOp(op);
    if (actual.replies[at] !== reply) return differs(`the reply to ${name}`, actual.replies[at], reply);
    if (op?.op !== 'redis') continue;
    const [now, recorded] = [actual.work[request], step.work[request++]];
    if (now !== recorded) return differs(`the work of ${name}`, now, recorded);
  }
  return actual.hash === step.hash ? null : differs('the state hash', actual.hash, step.hash);
}

for (let release = releaseOf('redis'); isRecorded(release); release++) {
  const { commands, logs } = readRecord(release);

  for (const [name, steps] of Object.entries(logs))
    test(`${name} have the replies, work and state hashes of release ${release}`, () => {
      const apply = open(release);
      for (const [at, step] of steps.entries()) {
        const difference = firstDifference(
          step,
          release,
          apply(bytesOf(step), step.stampMs, step.beginsEntry, step.index),
        );
        if (difference !== null) assert.fail(`step ${at}: ${difference}`);
      }
    });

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
