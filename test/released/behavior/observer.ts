/** Applies log commands to the state machine of any build, and observes what all replicas must agree on. */
import { createHash } from 'node:crypto';
import type { OpResult } from '#dist/api/replies.js';
import type { RedisExecutor } from '#dist/state/redis/executor.js';
import type { Work } from '#dist/state/redis/work.js';
import { moduleOf } from '../../support/built-module.ts';
import { machinesOf } from '../machines.ts';

/** The effects of one log command. */
export interface Outcome {
  /** The status, version and value of each operation. A large value is abbreviated and followed by its digest. */
  readonly replies: readonly string[];
  /** The units of work that each Redis request was charged. */
  readonly work: readonly number[];
  /** The state hash afterwards. */
  readonly hash: string;
}

export type Apply = (command: Uint8Array, stampMs: number, beginsEntry: boolean, index: number) => Outcome;

const SHOWN_BYTES_MAX = 40;

function describeResult({ status, version, value = new Uint8Array() }: OpResult): string {
  const shown = Buffer.from(value.subarray(0, SHOWN_BYTES_MAX)).toString('latin1');
  const rest = value.length > SHOWN_BYTES_MAX ? createHash('sha256').update(value).digest('hex') : '';
  return `${status} ${version} ${shown}${rest.slice(0, 8)}`;
}

/** Whether one of `Outcome.replies` is a Redis reply other than an error. SCRIPT KILL never finds a running script, so NOTBUSY counts. */
export const isSuccess = (reply: string): boolean => /^ok \d+ ([^-!]|-NOTBUSY)/.test(reply);

/** Released builds do not report work, so this wraps their methods. Returns a list that gains an item with each request. */
async function meterWork(build: string): Promise<number[]> {
  const work = await moduleOf<{ Work: typeof Work }>(build, 'state/redis/work.js');
  const executor = await moduleOf<{ RedisExecutor: typeof RedisExecutor }>(build, 'state/redis/executor.js');
  const charged: number[] = [];
  const [meter, runner] = [work.Work.prototype, executor.RedisExecutor.prototype];
  const [charge, run] = [Reflect.get(meter, 'charge'), Reflect.get(runner, 'run')];
  meter.charge = function (units) {
    charged.push((charged.pop() ?? 0) + units);
    charge.call(this, units);
  };
  runner.run = function (request) {
    charged.push(0);
    return run.call(this, request);
  };
  return charged;
}

/** Returns a function that opens an empty state machine of the build at a cluster version. Call it once per process. */
export async function observe(build: string): Promise<(release: number) => Apply> {
  const machines = await machinesOf(build);
  const charged = await meterWork(build);
  return (release) => {
    const { machine } = machines.found(release);
    return (command, stampMs, beginsEntry, index) => {
      const reply = machine.apply(command, stampMs, beginsEntry, index);
      const replies = reply.status === 'ok' ? reply.results.map(describeResult) : [reply.status];
      return { replies, work: charged.splice(0), hash: machine.stateHash() };
    };
  };
}
