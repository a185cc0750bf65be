import type { Prng } from '../../base/prng.ts';
import {
  checkHistory,
  drawInvocation,
  HistoryRecorder,
  type HistoryHeader,
  type KeyInvocation,
  type RecordedCall,
} from '../linearizability/index.ts';
import type { WriteOp, WriteResult } from '../../server/service/kv-service.ts';
import { writeOp, writeResult } from './operations.ts';

const TTL_MS_MAX = 2_000;

/** A randomly drawn batch. */
export interface DrawnBatch {
  readonly ops: readonly WriteOp[];
  /** Records the batch's outcome in the history. */
  readonly end: (outcome: readonly WriteResult[] | 'not-applied' | 'unknown') => void;
}

/** Draws atomic batches on one key and records their history. Most depend on the last version that a client saw. */
export class AtomicBatches {
  readonly #key: string;
  readonly #recorder: HistoryRecorder;
  #values = 0;
  #seen = 0;

  constructor(key: string, nowMs: () => number, clockDrift: number) {
    const clockToleranceMs = 5 + Math.ceil(TTL_MS_MAX * clockDrift * 1.2);
    const header: HistoryHeader = { model: 'versioned', clockToleranceMs };
    this.#key = key;
    this.#recorder = new HistoryRecorder(nowMs, header);
  }

  draw(client: string, prng: Prng): DrawnBatch {
    const asked = Array.from({ length: 1 + prng.below(3) }, () => this.#draw(prng));
    const call = this.#recorder.call(client, { kind: 'batch', key: this.#key, ops: asked });
    return {
      ops: asked.map((op) => writeOp({ ...op, key: this.#key }) as WriteOp),
      end: (outcome) => this.#end(call, asked, outcome),
    };
  }

  check(stepsMax: number): ReturnType<typeof checkHistory> {
    return checkHistory(this.#recorder.history(), { stepsMax });
  }

  #draw(prng: Prng): KeyInvocation {
    return drawInvocation(prng, {
      seen: this.#seen === 0 ? undefined : this.#seen,
      value: () => `${++this.#values};`,
      number: () => String(prng.below(10)),
      ttlMs: () => (prng.chance(0.7) ? 0 : 1 + prng.below(TTL_MS_MAX)),
    });
  }

  #end(
    call: RecordedCall,
    asked: readonly KeyInvocation[],
    outcome: readonly WriteResult[] | 'not-applied' | 'unknown',
  ): void {
    if (outcome === 'not-applied') return call.fail();
    if (outcome === 'unknown') return call.unknown();
    // A batch that is too large has no effect. Simulations use a low limit on rewritten bytes so that large
    // values reach it.
    if (outcome.some(({ status }) => status === 'too-large')) return call.fail();
    const results = outcome.map((result, i) => writeResult('versioned', asked[i] as KeyInvocation, result));
    const isDone = results.every(
      ({ status }, i) =>
        status === 'ok' ||
        (status === 'not-found' && asked[i]?.kind === 'delete' && asked[i]?.version === undefined),
    );
    for (const { version } of results) if (version !== undefined) this.#seen = version;
    call.ok({ status: isDone ? 'ok' : 'not-applied', results });
  }
}
