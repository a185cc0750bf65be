/** Runs BullMQ and a counter through a disturbance, and reports what they have lost. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { COMMAND_MS_MAX, succeeded } from '../docker.ts';
import { until } from '../processes.ts';
import type { CounterReport } from './counter.ts';
import type { Deployment } from './deployment.ts';

export interface LoadReport {
  readonly writes: CounterReport;
  /** A job is lost if its result is not stored once the queue is empty. `errors` are those that reached the application. */
  readonly jobs: { readonly acknowledged: number; readonly lost: number; readonly errors: readonly string[] };
}

export interface Outcome extends LoadReport {
  /** The longest time for which one of the counter's clients had no write acknowledged. */
  readonly pauseMs: number;
}

let runs = 0;

/** `disturb` can return the time, by `Date.now`, from which pauses count. By default, they count from its call. */
export async function underLoad(
  deployment: Pick<Deployment, 'docker' | 'endpoint'>,
  disturb: () => Promise<number | void>,
): Promise<Outcome> {
  const script = join(import.meta.dirname, 'load-main.js');
  const endpoint = JSON.stringify(deployment.endpoint);
  using load = deployment.docker.application(process.execPath, script, endpoint, `load-${runs++}`);
  const isWriting = async (): Promise<boolean> => {
    assert.equal(load.process.exitCode, null, load.stderr);
    return load.stdout !== '';
  };
  await until('the application writes', isWriting, COMMAND_MS_MAX);
  const calledAtMs = Date.now();
  const fromMs = (await disturb()) ?? calledAtMs;
  load.process.kill('SIGUSR2');
  const report = JSON.parse(succeeded(await load.ended(COMMAND_MS_MAX)).split('\n')[1]!) as LoadReport;
  const pauses = report.writes.writeTimesMs.flatMap((times) =>
    times.filter((time) => time > fromMs).map((time, at, later) => time - (later[at - 1] ?? fromMs)),
  );
  return { ...report, pauseMs: Math.max(...pauses) };
}

export function assertNoLoss({ writes: { lost, verdict }, jobs }: Outcome, situation: string): void {
  assert.deepEqual(
    { situation, lostWrites: lost, lostJobs: jobs.lost, verdict },
    { situation, lostWrites: 0, lostJobs: 0, verdict: 'ok' },
  );
}
