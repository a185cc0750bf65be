/** Reports to the cluster whether a live import is working, so that `kvraft status` can show it. */
import type { Send } from '../../../api/collections/commands.ts';
import { REPORT_EVERY_MS, type ImporterReport } from '../../../api/redis/import.ts';
import { repeat } from '../../../base/retry.ts';
import { messageOf } from '../../../common/errors.ts';
import type { ImportTarget } from '../import-target.ts';

const CHECK_MS = 500;
/** A report must not hold up the end of the command for long. */
export const REPORT_MS_MAX = 2_000;

export class ImportHealth {
  /** What the import is waiting for, by the part or the request that waits. */
  readonly #faults = new Map<unknown, string>();
  readonly #write: Send;

  /** `write` must not wait for kvraft as the import's other requests do, because it reports why they wait. */
  constructor(write: Send) {
    this.#write = write;
  }

  /** Null ends the fault of this part. */
  set(part: unknown, fault: string | null): void {
    if (fault === null) this.#faults.delete(part);
    else this.#faults.set(part, fault);
  }

  /**
   * Reports while `run` lasts, and why it has failed. A report that is lost makes the import look dead, which is then the best guess.
   * If `run` begins the import, it must await `report`, so that the status shows the importer before the import is ready to switch.
   */
  async reportDuring(
    target: ImportTarget,
    interrupted: AbortSignal,
    run: (report: () => Promise<void>) => Promise<void>,
  ): Promise<void> {
    const send = async (report: ImporterReport): Promise<void> => {
      if (target.hasBegun) await this.#write(0, [target.reportOf(report)]).catch(() => undefined);
    };
    let sent = { fault: '', atMs: -Infinity };
    const check = async (): Promise<void> => {
      const [fault = ''] = this.#faults.values();
      if (!target.hasBegun || (fault === sent.fault && performance.now() - sent.atMs < REPORT_EVERY_MS))
        return;
      sent = { fault, atMs: performance.now() };
      await send({ state: fault === '' ? 'working' : 'blocked', fault });
    };
    await check();
    const ended = new AbortController();
    const reporting = repeat(check, { signal: ended.signal, delayMs: CHECK_MS });
    try {
      await run(check).finally(() => {
        ended.abort();
        return reporting;
      });
    } catch (error) {
      await send({ state: 'ended', fault: interrupted.aborted ? '' : messageOf(error) });
      throw error;
    }
  }
}
