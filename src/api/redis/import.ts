/**
 * The requests of a live import from Redis. Each is the first command of a block. They are not in the command table, so Redis
 * clients and scripts cannot send them. See docs/adr/0049-live-import-from-redis.md.
 */
export const IMPORT = {
  /** Replies with an `ImportStatus` as JSON. */
  status: 'import|status',
  /** Takes a token, optionally `START_OVER`, and the databases. Starts or takes over an import, and replies with its checkpoint, or with null if it must be sent again. */
  begin: 'import|begin',
  /** Takes the token and optionally a new checkpoint. Runs the rest of the block, or nothing if any command fails. It can instead take the token, one of `IMPORTER_STATES` and a fault. */
  apply: 'import|apply',
  /** Takes the token. */
  end: 'import|end',
} as const;

/** Allows an import into `switched` databases. */
export const START_OVER = 'start-over';

export const ALREADY_SWITCHED =
  'applications have already switched to kvraft, and another import could undo their writes: use --start-over to import anyway';

export interface ImportStatus {
  /** The databases that only the import can write. */
  readonly following: readonly number[];
  /** The databases whose import has ended, and that applications may have written since. */
  readonly switched: readonly number[];
  /** The importer's own record of its progress, or the empty string. */
  readonly checkpoint: string;
}

export const IMPORTER_STATES = ['working', 'blocked', 'ended'] as const;
/** A running importer repeats its report at this interval. */
export const REPORT_EVERY_MS = 5_000;

export interface ImporterReport {
  readonly state: (typeof IMPORTER_STATES)[number];
  /** Why it is blocked or has ended. Empty while it works, and after an interruption. */
  readonly fault: string;
}

/** A report with its log time. */
export type DatedReport = ImporterReport & { readonly atMs: number };

export const NO_IMPORT: ImportStatus = { following: [], switched: [], checkpoint: '' };

const NAMES: readonly unknown[] = /* @__PURE__ */ Object.values(IMPORT);

export const isImportCommand = (args: readonly string[] | undefined): boolean => NAMES.includes(args?.[0]);

/** In an import, this option of XGROUP is ENTRIESREAD as Redis 8 has it: at most the number of entries ever added. */
export const CAPPED_ENTRIES_READ = 'cappedread';
