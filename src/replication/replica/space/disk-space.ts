import type { Logger } from '../../../base/logger.ts';
import { describeFault, isDiskFull } from '../../../storage/store/backend.ts';
import type { Store } from '../../../storage/store/store.ts';

export interface DiskSpaceParts {
  readonly store: Store;
  readonly logger: Logger;
}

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

  /** Why writes are rejected, or empty if they are accepted. Every client can see this, so only the log gets the error's message. */
  get refusal(): string {
    const error = this.#error;
    if (error === null) return '';
    return `cannot write the ${error === this.logError ? 'log' : 'state'}: ${describeFault(error)}`;
  }

  get #error(): Error | null {
    return this.logError ?? this.#parts.store.checkpointError;
  }

  /** Whether the log or a checkpoint has failed for lack of space, as opposed to another fault. */
  get isFull(): boolean {
    return isDiskFull(this.logError) || isDiskFull(this.#parts.store.checkpointError);
  }

  /** Logs when the server starts rejecting writes, with the first reason, and when it accepts them again. */
  tick(): void {
    const { logger } = this.#parts;
    const error = this.#error;
    const isRefusing = error !== null;
    if (isRefusing === this.#wasRefusing) return;
    this.#wasRefusing = isRefusing;
    if (isRefusing)
      logger.error({}, `rejecting writes, and reads once this server falls behind: ${error.message}`);
    else logger.info({}, 'accepting writes again');
  }
}
