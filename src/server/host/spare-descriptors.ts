import { closeSync, openSync } from 'node:fs';
import { devNull } from 'node:os';
import type { FailureLog } from '../../common/failure-log.ts';

const SPARES = 8;

/**
 * Detects that the process is out of file descriptors, in which case libuv closes new connections without reporting an
 * error. The spare descriptors are then released, so that `kvraft status` can connect and learn the cause.
 */
export class SpareDescriptors {
  readonly #failures: FailureLog;
  readonly #held: number[] = [];

  constructor(failures: FailureLog) {
    this.#failures = failures;
  }

  /** Succeeds if the process can open one descriptor in addition to the spare ones. */
  check(): void {
    try {
      while (this.#held.length < SPARES) this.#held.push(openSync(devNull, 'r'));
      closeSync(openSync(devNull, 'r'));
      this.#failures.succeeded('open-files');
    } catch (error) {
      this.release();
      const { code } = error as NodeJS.ErrnoException;
      // Other errors, as in a sandbox without a null device, say nothing about descriptors.
      if (code === 'EMFILE' || code === 'ENFILE')
        this.#failures.failed(
          'open-files',
          `too many open files (${code}), so new connections may be dropped`,
        );
    }
  }

  release(): void {
    for (const descriptor of this.#held.splice(0)) closeSync(descriptor);
  }
}
