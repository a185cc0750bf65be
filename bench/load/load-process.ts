// The load generator process, which runs its parent's jobs one at a time. Each system has one for its whole
// lifetime, so that the code stays warm and the ledger has every write.
import { wires } from '../wires/wires.ts';
import { ClosedLoop, MixedLoop } from './closed-loop.ts';
import type { LoadJob, LoadResult, SystemName } from './job.ts';
import { Ledger } from './ledger.ts';
import { OpenLoop } from './open-loop.ts';
import { Sweep } from './sweep.ts';

/** A job, and the system whose protocol it uses. */
export interface LoadRequest {
  readonly system: SystemName;
  readonly job: LoadJob;
}

/** The process's response to a job. */
export type LoadAnswer = { readonly result: LoadResult } | { readonly error: string };

const ledger = new Ledger(Number(process.argv[2]));
let jobs = 0;

function runJob({ system, job }: LoadRequest): Promise<LoadResult> {
  const makeWire = wires[system];
  const seed = ++jobs;
  switch (job.kind) {
    case 'closed':
      return new (job.work === 'mix' ? MixedLoop : ClosedLoop)(job, makeWire, ledger, seed).run();
    case 'open':
      return new OpenLoop(job, makeWire, ledger, seed).run();
    case 'sweep':
      return new Sweep(job, makeWire, ledger, seed).run();
  }
}

process.on('message', (request: LoadRequest) => {
  void runJob(request).then(
    (result) => process.send?.({ result } satisfies LoadAnswer),
    (error: unknown) => process.send?.({ error: (error as Error).message } satisfies LoadAnswer),
  );
});
process.on('disconnect', () => process.exit(0));
