import type { RpcLogPage, RpcSnapshot } from '../../api/rpc/rpc-replies.ts';
import type { Clock } from '../../base/clock.ts';
import { KvraftError } from '../../common/errors.ts';
import { limits } from '../../common/limits.ts';
import type { MemoryAccount } from '../../common/memory-account.ts';
import { needFor, releaseDraftOf } from '../../common/releases.ts';
import { StateExport, type EntryId, type LogPage } from '../../replication/replica/log/log-export.ts';
import type { HoldOutcome, ReadOutcome, StateHolder } from '../../replication/replica/replicator.ts';
import { StateBackup } from '../../state/backup/backup.ts';
import { StateDump, type DumpOptions } from '../../state/backup/dump.ts';
import type { KvStateMachine } from '../../state/machine/machine.ts';
import { listpackFormFor, readerOf } from '../../state/redis/rdb-encoder.ts';
import type { Authorizer } from './access/authorizer.ts';
import type { Principal } from './access/principal.ts';
import type { AccessRequest } from './requests.ts';

export interface ArchiveSnapshot {
  readonly facts: Omit<RpcSnapshot, 'backup'>;
  readonly state: StateExport;
}

const BACKUP: AccessRequest = { type: 'admin', action: 'backup' };
/** A role that allows SYNC is enough for a dump. */
const DUMP = { type: 'admin', action: 'backup', command: 'sync' } as const;

export interface BackupParts {
  readonly machine: KvStateMachine;
  readonly replica: StateHolder & { readLog(after: EntryId | null): LogPage | KvraftError };
  readonly authorizer: Authorizer;
  readonly clock: Clock;
  readonly memory: MemoryAccount;
  readonly readBarrier: (deadlineMs: number, done: (outcome: ReadOutcome) => void, sender: Principal) => void;
  /** Postpones a deadline while the disk is slow. */
  readonly extended: (deadlineMs: number) => number;
}

/** What a backup reads from a server: one consistent state and, for a continuous backup, the committed log. */
export class BackupSource {
  readonly #parts: BackupParts;

  constructor(parts: BackupParts) {
    this.#parts = parts;
  }

  /** Opens a backup, which the caller has to close. */
  open(
    principal: Principal,
    isStale: boolean,
    deadlineMs: number,
    done: (backup: StateBackup | KvraftError) => void,
  ): void {
    this.#hold(
      principal,
      BACKUP,
      isStale,
      deadlineMs,
      ({ state, stampMs }) => new StateBackup(state, stampMs),
      done,
    );
  }

  /** Like `open`, for an RDB file of the Redis keys. It allows time for the state in memory to be written to disk first. */
  openDump(
    principal: Principal,
    options: DumpOptions,
    done: (dump: StateDump | KvraftError) => void,
    isStale = false,
  ): void {
    this.#openDump(principal, () => options, done, isStale);
  }

  /** Like `openDump`, for a client that can neither choose a format nor get a warning. */
  openSyncDump(
    principal: Principal,
    omitsKeys: boolean,
    done: (dump: StateDump | KvraftError) => void,
  ): void {
    const optionsFor = (reader: number | undefined) => ({ omitsKeys, rdbListpacks: listpackFormFor(reader) });
    this.#openDump(principal, optionsFor, done, false);
  }

  #openDump(
    principal: Principal,
    optionsFor: (readerVersion: number | undefined) => DumpOptions,
    done: (dump: StateDump | KvraftError) => void,
    isStale: boolean,
  ): void {
    const { machine, clock, memory } = this.#parts;
    this.#hold(
      principal,
      DUMP,
      isStale,
      clock.monotonicMs() + limits.pinMsMax,
      ({ state, stampMs }) => {
        // Before the read barrier, a follower can still have an earlier value.
        const readerVersion = readerOf(machine.settings.redisRdbVersion);
        const format = { ...optionsFor(readerVersion), readerVersion };
        return new StateDump(state, stampMs, clock.wallMs(), format, memory);
      },
      done,
    );
  }

  /** Calls back once a stale dump would have every write that was acknowledged before this call. */
  catchUp(deadlineMs: number, done: (failure: KvraftError | null) => void): void {
    this.#parts.authorizer.catchUp(deadlineMs, done);
  }

  /** Returns the reason if the principal is no longer allowed to read the dump that it has opened. */
  recheckDump(principal: Principal): KvraftError | null {
    return this.#parts.authorizer.check(principal, { isStep: true, ...DUMP });
  }

  /** Like `open`, for the snapshot of a continuous backup. */
  openSnapshot(
    principal: Principal,
    deadlineMs: number,
    done: (snapshot: ArchiveSnapshot | KvraftError) => void,
  ): void {
    this.#hold(
      principal,
      BACKUP,
      false,
      deadlineMs,
      (held) => archiveSnapshot(this.#parts.machine, held),
      done,
    );
  }

  /** Reads committed log entries for a continuous backup. With `isStep`, the client continues to read, which is not audited again. */
  readLog(
    principal: Principal,
    { after, isStep }: { readonly after: EntryId | null; readonly isStep: boolean },
    deadlineMs: number,
    done: (page: RpcLogPage | KvraftError) => void,
  ): void {
    const read = (outcome: ReadOutcome): void => {
      if (!outcome.ok) return done(outcome.error);
      const refusal = this.#parts.authorizer.check(principal, { type: 'admin', action: 'backup', isStep });
      const page = refusal ?? this.#parts.replica.readLog(after);
      done(page instanceof KvraftError ? page : archivePage(this.#parts.machine, page, outcome.stampMs));
    };
    this.#parts.readBarrier(deadlineMs, (outcome) => principal.guard.run(read, outcome), principal);
  }

  #hold<T>(
    principal: Principal,
    request: AccessRequest,
    isStale: boolean,
    deadlineMs: number,
    open: (held: Extract<HoldOutcome, { ok: true }>) => T,
    done: (backup: T | KvraftError) => void,
  ): void {
    this.#parts.authorizer.authorize(principal, request, deadlineMs, (refusal) => {
      if (refusal !== null) return done(refusal);
      this.#parts.replica.holdState(isStale, this.#parts.extended(deadlineMs), (outcome) => {
        if (!outcome.ok) return principal.guard.run(done, outcome.error);
        let backup: T | KvraftError;
        try {
          backup = open(outcome);
        } catch (error) {
          if (!(error instanceof KvraftError)) throw error;
          outcome.state.close();
          // Not retryable: a restore can take arbitrarily long.
          backup = new KvraftError(error.code, error.message, { cause: error });
        }
        principal.guard.run(done, backup);
      });
    });
  }
}

/** A restore to a clock time needs the cluster's wall clock. */
const withoutClock = (): KvraftError =>
  new KvraftError('OVERLOADED', 'the cluster has not set its clock yet', { retryable: true });

/** Throws if the state cannot be backed up. */
function archiveSnapshot(
  machine: KvStateMachine,
  { state, stampMs }: Extract<HoldOutcome, { ok: true }>,
): ArchiveSnapshot {
  const { version, wallTimeMs: timeMs } = new StateBackup(state, stampMs).facts;
  if (timeMs === undefined) throw withoutClock();
  const facts = { ...state.position, version, timeMs, ...releaseDraftOf(needFor(machine.release)) };
  return { facts, state: new StateExport(state) };
}

/** Describes a page that was just read, behind a read barrier with the log time `barrierMs`. */
function archivePage(
  machine: KvStateMachine,
  { entries, last: { index, term, stampMs }, isLast }: LogPage,
  barrierMs: number,
): RpcLogPage | KvraftError {
  const { epochMs, version } = machine;
  if (epochMs === null) return withoutClock();
  const timeMs = Math.floor(epochMs + Math.max(stampMs, isLast ? barrierMs : 0));
  return { entries, index, term, timeMs, state: isLast ? { version, hash: machine.stateHash() } : null };
}
