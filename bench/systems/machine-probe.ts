import { setPriority } from 'node:os';
import { isMainThread, parentPort, Worker } from 'node:worker_threads';
import { epochMs, type TimeSpan } from './time-span.ts';

const PAUSE_MS = 5;
/** A wake-up that is later than this is recorded as a stall. */
const LATE_MS = 20;
/** A higher priority than all measured processes. Setting it requires root. */
const PRIORITY = -20;

/**
 * Sleeps repeatedly for 5 ms on a dedicated thread during a load. A late wake-up means that the machine
 * stalled, because the hypervisor or the kernel withheld the CPUs.
 */
export class MachineProbe {
  readonly #worker = new Worker(import.meta.filename);
  /** The duration of the longest stall. */
  maxMs = 0;
  readonly stalls: TimeSpan[] = [];

  constructor() {
    this.#worker.on('message', (span: TimeSpan) => {
      this.maxMs = Math.max(this.maxMs, span.toMs - span.fromMs);
      this.stalls.push(span);
    });
  }

  async stop(): Promise<void> {
    await this.#worker.terminate();
  }
}

function run(): never {
  try {
    setPriority(PRIORITY);
  } catch {
    // Without root, run at normal priority.
  }
  const sleepCell = new Int32Array(new SharedArrayBuffer(4));
  for (;;) {
    const fromMs = epochMs() + PAUSE_MS;
    Atomics.wait(sleepCell, 0, 0, PAUSE_MS);
    const toMs = epochMs();
    if (toMs - fromMs > LATE_MS) parentPort?.postMessage({ fromMs, toMs });
  }
}

if (!isMainThread) run();
