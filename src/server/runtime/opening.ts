import { messageOf } from '../../common/errors.ts';
import type { FailureLog } from '../../common/failure-log.ts';
import type { Tls } from '../../common/tls/tls.ts';
import { COMMIT_STALLED } from '../../replication/replica/fitness/health.ts';
import { AWAITING_RESTORE } from '../../state/access/access.ts';
import { MIGRATING } from '../../state/frozen/refusal.ts';
import type { ClusterConfig } from '../config/config.ts';
import {
  administratorsIn,
  isFirstStart,
  RECORD_FILE,
  type ClusterRecord,
} from '../members/cluster-record.ts';
import type { ServerParts } from '../status/parts.ts';

interface OpeningSetup {
  readonly config: ClusterConfig;
  readonly logger: FailureLog;
  readonly tls: Tls | null;
  readonly record: ClusterRecord | null;
  readonly isRedisOnly?: true;
  readonly users?: readonly { whyClosed?(isAuthenticationOn: boolean): string }[];
}

/** Every request asks whether the server is closed, which must not allocate. */
const NO_SOURCES: readonly never[] = [];

type OpeningParts = Pick<ServerParts, 'replica' | 'machine' | 'directory' | 'clock'>;

/** Decides whether a server is open to applications, and keeps the record of its cluster once it is. */
export class Opening {
  readonly #setup: OpeningSetup;
  readonly #parts: OpeningParts;

  constructor(setup: OpeningSetup, parts: OpeningParts) {
    this.#setup = setup;
    this.#parts = parts;
  }

  /**
   * Why the server admits no client without a login, or empty. `MIGRATING` means that the users are unknown: `access` is empty then,
   * although the cluster may have some. Every decision that depends on the users gets that state from here.
   */
  get whyClosed(): string {
    if (this.#parts.machine.isFrozen || this.#parts.replica.isMigrating) return MIGRATING;
    const { isOn } = this.#parts.machine.access;
    const { config, users } = this.#setup;
    if (config.initialUsersFile !== null && !isOn)
      return 'waiting for the leader to create the initial users: if this lasts, see its log';
    for (const source of users ?? NO_SOURCES) {
      const reason = source.whyClosed?.(isOn) ?? '';
      if (reason !== '') return reason;
    }
    return '';
  }

  /** Why the server is waiting for its users to be created, or empty. */
  get awaitedUsers(): string {
    const { whyClosed } = this;
    return whyClosed === MIGRATING ? '' : whyClosed;
  }

  get whyNotReady(): string {
    if (this.#parts.replica.health.isCommitStalled) return COMMIT_STALLED;
    return this.whyClosed || (this.awaitsRestore ? 'waiting for a restore' : '');
  }

  /** Whether the configuration has initial users, without which the server is closed. */
  get keepsAuthentication(): boolean {
    return this.#setup.config.initialUsersFile !== null;
  }

  /** Why this server refuses to disable authentication, or empty. */
  get whyAuthenticationStays(): string {
    if (this.#setup.isRedisOnly === true)
      return 'a redis-server has the users of its configuration: to need no password, remove requirepass and the rules of the user default there, and restart it';
    return this.keepsAuthentication
      ? 'this server requires authentication: to disable it, first remove initialUsersFile from the configuration of all servers'
      : '';
  }

  get awaitsRestore(): boolean {
    return this.keepsAuthentication && this.#parts.machine.access.roles.has(AWAITING_RESTORE);
  }

  get isInUse(): boolean {
    return this.#parts.machine.access.isOn && !this.awaitsRestore;
  }

  get isUnused(): boolean {
    const { machine, replica } = this.#parts;
    if (this.whyClosed === MIGRATING) return false;
    return !this.isInUse && machine.version === 0 && replica.node.appliedIndex === replica.node.lastIndex;
  }

  get isSecureCluster(): boolean {
    return this.#setup.record?.isFoundedOnce === true;
  }

  get isFirstStart(): boolean {
    const { record, tls } = this.#setup;
    return record?.isFoundedOnce === true && isFirstStart(record, tls, this.#parts.clock.wallMs());
  }

  /** A server that is replaying its log, or has been cut off, may know less than the record. */
  updateRecord(): void {
    const { record, logger } = this.#setup;
    const { replica, machine, directory } = this.#parts;
    if (record === null || (record.isFoundedOnce && !this.isInUse) || replica.damage.isQuarantined) return;
    // A first record that only repeats the configuration is written at the start, because a disk that hangs would block a running server.
    const canBeFirst = !record.exists && (record.isFoundedOnce || !directory.isReplicated);
    if (replica.leaderServer() === null && !canBeFirst) return;
    try {
      const current = record.isFoundedOnce
        ? { administrators: administratorsIn(machine.access), changedAtMs: this.#parts.clock.wallMs() }
        : undefined;
      record.update(directory.addresses, current);
      logger.succeeded('record-file');
    } catch (error) {
      logger.failed('record-file', `cannot write ${RECORD_FILE}`, { error: messageOf(error) });
    }
  }
}
