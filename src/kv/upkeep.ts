import type { StateStorage } from '../store/store.ts';
import type { Access } from './access/access.ts';
import type { ExpireCommand } from './commands.ts';
import type { History } from './history/history.ts';
import type { KeySpace } from './key-space.ts';
import type { KnownChanges } from './known-changes.ts';
import type { Migration } from './legacy/migration.ts';
import type { KvOptions } from './options.ts';
import type { Quotas } from './quotas.ts';
import type { Removal } from './removal.ts';
import type { Reply } from './replies.ts';
import type { Sessions } from './sessions.ts';

/**
 * While somebody writes, purges go in pieces of so many records: writes wait behind two of them at times, and the first ones, whose code is
 * not compiled yet, take 40 µs a record. Otherwise they are whole, as a quiet leader begins only one a tick.
 */
const PURGED_BESIDE_WRITES = 200;
const QUIET_AFTER_MS = 250;

interface UpkeepParts {
  readonly storage: StateStorage;
  readonly options: KvOptions;
  readonly keys: KeySpace;
  readonly history: History;
  readonly known: KnownChanges;
  readonly removal: Removal;
  readonly migration: Migration;
  readonly quotas: Quotas;
  readonly sessions: Sessions;
  readonly access: Access;
}

/** What expire commands do: when the next one is due, what a leader says in it, and its execution. */
export class Upkeep {
  readonly #parts: UpkeepParts;
  /** The next deadline of what few writes change, and whether those of walks counted. */
  #found = { nextMs: Infinity, mayScan: true };
  /** The log time of the last batch. Not the same on all servers. */
  writtenMs = -Infinity;

  constructor(parts: UpkeepParts) {
    this.#parts = parts;
  }

  /** The log time at which something is due, or null. */
  nextMs(): number | null {
    const { keys, removal, access, migration, quotas, sessions, history } = this.#parts;
    const mayScan = this.#mayScan;
    if (keys.hasNewDeadlines || mayScan !== this.#found.mayScan) {
      const nextMs = earliest(keys.nextDueMs, removal.nextMs, access.nextMs());
      const walks = [removal.nextPurgeMs, migration.nextMs, quotas.nextMs];
      this.#found = { nextMs: mayScan ? earliest(nextMs, ...walks) : nextMs, mayScan };
      keys.hasNewDeadlines = false;
    }
    // Every write moves these two.
    const nextMs = earliest(this.#found.nextMs, sessions.nextMs(), history.nextMs());
    return nextMs === Infinity ? null : nextMs;
  }

  /** For log time `nowMs`, in a cluster that stands at this release. */
  command(nowMs: number, release: number): ExpireCommand {
    if (release < 2) return { command: 'expire' };
    const { history, removal } = this.#parts;
    const oldest = history.dueVersion(nowMs);
    const purgesLess = removal.nextPurgeMs !== null && nowMs < this.writtenMs + QUIET_AFTER_MS;
    return {
      command: 'expire',
      ...(this.#mayScan ? {} : { walks: false }),
      ...(oldest === null ? {} : { oldest }),
      ...(purgesLess ? { purges: PURGED_BESIDE_WRITES } : {}),
    };
  }

  run({ walks, oldest, purges = Infinity }: ExpireCommand, stampMs: number): Reply {
    const { options, keys, known, removal, access, migration, quotas, sessions } = this.#parts;
    if (oldest !== undefined) known.compact(oldest);
    const before = keys.count;
    removal.run(stampMs, options, walks === false ? 0 : purges);
    access.expireDue(stampMs);
    if (walks !== false) {
      migration.run(stampMs, options);
      quotas.run(stampMs, options, (record) => keys.isFlushed(record));
    }
    return { status: 'expired', keys: before - keys.count, sessions: sessions.expireDue(stampMs) };
  }

  /** Whether the storage here takes no longer for a piece of a walk than for what it finds. */
  get #mayScan(): boolean {
    return this.#parts.storage.isPrepared !== false;
  }
}

const earliest = (...deadlines: readonly (number | null)[]): number =>
  Math.min(...deadlines.map((deadline) => deadline ?? Infinity));
