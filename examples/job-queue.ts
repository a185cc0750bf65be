// A replicated job queue on three processes. One process is killed in the middle of a job, and another takes
// the job over.
//
//   npm run example:job-queue
import { fork } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { openReplica, type Context, type StateMachine } from 'kvraft/raft';

const PORTS_FROM = Number(process.env['EXAMPLE_PORTS_FROM'] ?? 7_100);
const JOBS = 12;
const WORK_MS = 100;
/** A job returns to the queue if its worker takes longer than this. */
const LEASE_MS = 1_000;

interface Job {
  readonly id: number;
  readonly task: string;
}
interface Taken {
  readonly job: Job;
  readonly untilMs: number;
}
type Command =
  | { readonly op: 'add'; readonly task: string }
  | { readonly op: 'take' }
  | { readonly op: 'done'; readonly id: number };

/** The replicated state: waiting jobs, and running jobs in order of their deadlines. */
class JobQueue implements StateMachine<Job | null> {
  #waiting: Job[] = [];
  #taken: Taken[] = [];

  apply(bytes: Buffer, { number, timeMs }: Context): Job | null {
    const command = JSON.parse(bytes.toString()) as Command;
    if (command.op === 'add') this.#waiting.push({ id: number, task: command.task });
    if (command.op === 'done') this.#taken = this.#taken.filter(({ job }) => job.id !== command.id);
    const job = command.op === 'take' ? this.#waiting.shift() : undefined;
    if (job !== undefined) this.#taken.push({ job, untilMs: timeMs + LEASE_MS });
    return job ?? null;
  }

  nextDeadlineMs(): number | undefined {
    return this.#taken[0]?.untilMs;
  }

  expire({ timeMs }: Context): void {
    const late = this.#taken.filter(({ untilMs }) => untilMs <= timeMs);
    this.#taken = this.#taken.slice(late.length);
    this.#waiting.unshift(...late.map(({ job }) => job));
  }

  snapshot(): string {
    return JSON.stringify([this.#waiting, this.#taken]);
  }

  restore(snapshot: Buffer): void {
    [this.#waiting, this.#taken] = JSON.parse(snapshot.toString()) as [Job[], Taken[]];
  }
}

/** A worker process, which holds a replica of the queue and runs jobs. */
async function work(id: number, directory: string): Promise<void> {
  const replica = await openReplica({
    id,
    servers: [0, 1, 2].map((server) => ({ id: server, port: PORTS_FROM + server })),
    dataDir: join(directory, String(id)),
    stateMachine: new JobQueue(),
  });
  const propose = (command: Command): Promise<Job | null> => replica.propose(JSON.stringify(command));
  if (id === 0) for (let i = 1; i <= JOBS; i++) await propose({ op: 'add', task: `job ${i}` });
  for (;;) {
    const job = await propose({ op: 'take' });
    if (job !== null) process.send?.(['started', job.task]);
    await sleep(WORK_MS);
    if (job === null) continue;
    process.send?.(['finished', job.task]);
    await propose({ op: 'done', id: job.id });
  }
}

/** Starts three workers, kills the last one in the middle of a job, and exits when all jobs are done. */
function watch(): void {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-example-'));
  const workers = [0, 1, 2].map((id) => fork(import.meta.filename, [String(id), directory]));
  const done = new Set<string>();
  for (const [id, worker] of workers.entries()) {
    worker.on('message', ([what, task]: [string, string]) => {
      console.log(`process ${id} ${what} ${task}`);
      if (what === 'finished') done.add(task);
      else if (id === 2 && done.size > 2 && worker.kill('SIGKILL')) console.log('process 2 was killed');
      if (done.size < JOBS) return;
      for (const other of workers) other.kill('SIGKILL');
      rmSync(directory, { recursive: true, force: true });
    });
  }
}

const [id, directory] = process.argv.slice(2);
if (id === undefined || directory === undefined) watch();
else await work(Number(id), directory);
