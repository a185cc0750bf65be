import type { RunIndex, RunJob } from './bulk/run-file.ts';
import type { Allocation } from './lmdb-held-space.ts';
import type { MovedTree } from './lmdb-move.ts';

/** A message to the writer thread that is handled immediately and gets no reply. */
export interface WriterNotice {
  /** Encoded entries for the next `write` (batch-format.ts), in any order and each key once. */
  readonly type: 'collect';
  readonly directory: string;
  readonly records: Uint8Array<SharedArrayBuffer>;
}

/** A request to the writer thread. Requests run one at a time, and each request with an id gets one reply. */
export type WriterRequest =
  | {
      /** Atomically writes the collected or staged entries that are still pending, followed by the position record. */
      readonly type: 'write';
      readonly id: number;
      readonly directory: string;
      readonly position: Uint8Array<ArrayBuffer>;
    }
  | {
      /** Entries of a state that is being staged. They are durable only after the final `write`. */
      readonly type: 'stage';
      readonly id: number;
      readonly directory: string;
      readonly records: Uint8Array<ArrayBuffer>;
    }
  | {
      /** Writes a run of a bulk load (bulk/runs.ts). The reply has its index. */
      readonly type: 'run';
      readonly id: number;
      readonly directory: string;
      readonly job: RunJob;
    }
  | {
      /** Like `shrink`, but the new files have the entries of these runs, which are given from the newest to the oldest. */
      readonly type: 'build';
      readonly id: number;
      readonly directory: string;
      readonly runs: readonly string[];
      readonly position: Uint8Array<ArrayBuffer>;
    }
  | {
      /** Drops what was collected for a write that will not be requested. */
      readonly type: 'discard';
      readonly id: number;
      readonly directory: string;
    }
  | {
      /**
       * Replaces the environment's files with a copy that has no free pages (lmdb-copy.ts). Later requests run while it is
       * copied. After a successful reply, the main thread must open the environment again to see further writes.
       */
      readonly type: 'shrink';
      readonly id: number;
      readonly directory: string;
    }
  | {
      /** Packs the sparse pages among some that follow a key (lmdb-pack.ts). The reply has the key at which to continue. */
      readonly type: 'pack';
      readonly id: number;
      readonly directory: string;
      readonly from: string;
    }
  | {
      /** Closes the writer's handle on the environment, and runs `movePages` (lmdb-move.ts). */
      readonly type: 'move';
      readonly id: number;
      readonly directory: string;
    }
  | {
      /** Extends a file, so that it holds space for later checkpoints (lmdb-held-space.ts). */
      readonly type: 'allocate';
      readonly id: number;
      readonly directory: string;
      readonly file: Allocation;
    }
  | {
      /** Frees the held space beyond these amounts. The journal otherwise stays as large as the largest checkpoint. */
      readonly type: 'trim';
      readonly id: number;
      readonly directory: string;
      readonly journalBytes: number;
      readonly pageBytes: number;
    }
  | {
      /** Closes the writer's handle on the environment, so that the main thread closes it last. */
      readonly type: 'release';
      readonly id: number;
      readonly directory: string;
    }
  | {
      readonly type: 'remove';
      readonly id: number;
      readonly directory: string;
    }
  | { readonly type: 'stop' };

/** A failure with its operating system or LMDB code. An `Error` would lose its code when sent between threads. */
export interface WriterFailure {
  readonly message: string;
  readonly code: string | number | null;
}

/** What a reply has besides its outcome. */
export interface WriterDetails {
  /** For a `write` that has failed: whether its journal has made it durable anyway. */
  readonly isJournaled?: boolean;
  /** For `pack`: the key at which to continue, or null after the last one. */
  readonly next?: string | null;
  /** For `run`. */
  readonly run?: RunIndex;
  /** For `move`. */
  readonly moved?: MovedTree | null;
}

export interface WriterAnswer extends WriterDetails {
  readonly id: number;
  readonly failure: WriterFailure | null;
}

/** Reports that the writer thread has been idle for a long time, with the number of messages that it has received. */
export interface WriterIdle {
  readonly idleSince: number;
}
