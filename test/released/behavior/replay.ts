/** Replicas of different builds must compute the same replies, work and state from the same log. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Op } from '#dist/api/ops.js';
import { OLDEST_RELEASE } from '#dist/common/releases.js';
import { decodeCommand } from '#dist/state/commands.js';
import { root } from '../../support/root.ts';
import { isRecorded, readRecord, type BehaviorRecord, type Step } from './file.ts';
import { observe, type Outcome } from './observer.ts';

const open = await observe(root);

const bytesOf = ({ command }: Step): Buffer => Buffer.from(command, 'latin1');

export function opsOf(step: Step, release: number): readonly Op[] {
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
    const name = (): string => (op === undefined ? 'the log command' : describeOp(op));
    if (actual.replies[at] !== reply) return differs(`the reply to ${name()}`, actual.replies[at], reply);
    if (op?.op !== 'redis') continue;
    const [now, recorded] = [actual.work[request], step.work[request++]];
    if (now !== recorded) return differs(`the work of ${name()}`, now, recorded);
  }
  return actual.hash === step.hash ? null : differs('the state hash', actual.hash, step.hash);
}

/** The record of each release, oldest first. */
export const behaviorRecords = new Map<number, BehaviorRecord>();
for (let release = OLDEST_RELEASE; isRecorded(release); release++)
  behaviorRecords.set(release, readRecord(release));

/** Each of these logs exhausts a large limit, which takes too long for the quick tier. */
const LARGE_LOGS = [
  'the SCAN cursors of scripts',
  'subscription counts, and INFO and PUBSUB in scripts',
  'requests that exceed the memory of the smallest member',
];

export function testLogs(tier: 'quick' | 'slow'): void {
  for (const [release, { logs }] of behaviorRecords)
    for (const [name, steps] of Object.entries(logs))
      if (LARGE_LOGS.includes(name) === (tier === 'slow'))
        test(`${name} have the replies, work and state hashes of release ${release}`, () =>
          replay(release, steps));
}

function replay(release: number, steps: readonly Step[]): void {
  const apply = open(release);
  for (const [at, step] of steps.entries()) {
    const outcome = apply(bytesOf(step), step.stampMs, step.beginsEntry, step.index);
    const difference = firstDifference(step, release, outcome);
    if (difference !== null) assert.fail(`step ${at}: ${difference}`);
  }
}
