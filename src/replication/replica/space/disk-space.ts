import type { Logger } from '../../../base/logger.ts';
import { isDiskFull } from '../../store/backend.ts';
import type { Store } from '../../store/store.ts';

export interface DiskSpaceParts {
  readonly store: Store;
  readonly logger: Logger;
}

/** Removes the paths from a `refusal`, for users who must not learn the layout of the machine. */
export const withoutPaths = (refusal: string): string =>
  refusal.replace(/ '.*[\\/].*'| in \S*[\\/].*?(?=: )/g, '');

/**
 * Tracks whether this server's disk accepts writes: the log must have reserved its next segment, and the last
 * checkpoint must have succeeded. The log and the store retry on their own.
 */
export class DiskSpace {
  readonly #parts: DiskSpaceParts;
  #wasRefusing = false;
  /** Why the log could not reserve its next segment, or null. */
  logError: Error | null = null;

  constructor(parts: DiskSpaceParts) {
    this.#parts = parts;
  }

  /** Why writes are rejected, or empty if they are accepted. */
  get refusal(): string {
    return (this.logError ?? this.#parts.store.checkpointError)?.message ?? '';
  }

  /** Whether the log or a checkpoint has failed for lack of space, as opposed to another fault. */
  get isFull(): boolean {
    return isDiskFull(this.logError) || isDiskFull(this.#parts.store.checkpointError);
  }

  /** Logs when the server starts rejecting writes, with the first reason, and when it accepts them again. */
  tick(): void {
    const { logger } = this.#parts;
    const { refusal } = this;
    const isRefusing = refusal !== '';
    if (isRefusing === this.#wasRefusing) return;
    this.#wasRefusing = isRefusing;
    if (isRefusing) logger.error({}, `rejecting writes, and reads once this server falls behind: ${refusal}`);
    else logger.info({}, 'accepting writes again');
  }
}
