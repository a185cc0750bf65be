import type { Clock } from '../../../base/clock.ts';

/** Writes Redis's files, and calls back with the reason for a failure, or an empty string. */
export type WriteSnapshot = (done: (failure: string) => void) => void;

/** The progress of SAVE and BGSAVE. Backup scripts poll it before they copy the snapshot. */
export class Snapshots {
  readonly #write: WriteSnapshot;
  readonly #clock: Clock;
  isSaving = false;
  /** The Unix time of the last successful save, or else of the start. */
  lastSaveS: number;
  #saves = 0;
  #hasFailed = false;

  constructor(write: WriteSnapshot, clock: Clock) {
    this.#write = write;
    this.#clock = clock;
    this.lastSaveS = Math.floor(clock.wallMs() / 1_000);
  }

  save(done: (failure: string) => void): void {
    this.isSaving = true;
    this.#saves++;
    this.#write((failure) => {
      this.isSaving = false;
      this.#hasFailed = failure !== '';
      if (!this.#hasFailed) this.lastSaveS = Math.floor(this.#clock.wallMs() / 1_000);
      done(failure);
    });
  }

  get info(): Record<string, string | number> {
    return {
      ...{ rdb_bgsave_in_progress: Number(this.isSaving), rdb_saves: this.#saves },
      rdb_last_bgsave_status: this.#hasFailed ? 'err' : 'ok',
    };
  }
}
