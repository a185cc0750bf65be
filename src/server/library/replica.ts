import type { EventEmitter } from 'node:events';
import type { Context } from './state-machine.ts';

export interface ReplicaEvents {
  /** Emitted when the leader changes. `id` is null if this replica knows no leader. */
  leader: [id: number | null];
}

/** The status of a replica. Indexes count log entries, and one entry may hold many commands. */
export interface ReplicaStatus {
  readonly role: string;
  readonly term: number;
  readonly commitIndex: number;
  readonly lastApplied: number;
  /** The ids of the voting replicas. `learners` lists new or rebuilt replicas that cannot vote yet. */
  readonly voters: readonly number[];
  readonly learners: readonly number[];
  /**
   * What this replica is waiting for before it can serve requests, or an empty string if there is no known obstacle.
   */
  readonly waiting: string;
}

/** One replica of your state machine, running in this process. */
export interface Replica<Result = unknown> extends EventEmitter<ReplicaEvents>, AsyncDisposable {
  readonly id: number;
  /** The id of the leader, or null while no leader is known. */
  readonly leader: number | null;
  /**
   * Whether this replica believes that it is the leader. Another replica may already have taken over, so use
   * this only for work that two replicas can safely do at once. Anything that must happen exactly once
   * belongs in a command.
   */
  readonly isLeader: boolean;
  /**
   * Resolves when `close` completes. Rejects with a `KvraftError` if the replica stops on its own after a
   * disk failure, data corruption or a bug in the state machine, or because its data directory is a copy.
   * If the rejection is not handled, the program exits, so the loss of a replica cannot go unnoticed.
   */
  readonly closed: Promise<void>;

  /**
   * Executes a command exactly once on every replica. Resolves with the result of the local `apply`, after a
   * majority has the command on disk. A string is encoded as UTF-8.
   *
   * Rejects with the error that `apply` threw, or with a `KvraftError` whose `outcome` is `not-applied` if
   * the command was not and never will be executed, and `unknown` otherwise.
   */
  propose(command: string | Uint8Array): Promise<Result>;

  /**
   * Performs a linearizable read: calls `query` once the local state includes every command that was
   * acknowledged on any replica before this call, and resolves with its result. `query` should return a copy,
   * because the state keeps changing. `timeMs` is the cluster time. Reading the state without this method may
   * return stale data.
   */
  read<T>(query: (context: Pick<Context, 'timeMs'>) => T): Promise<T>;

  /**
   * Permanently removes a replica from the group, whether it is a follower, the leader or down. Safe to call
   * more than once. Rejects with a `KvraftError` that says why the replica cannot be removed.
   */
  remove(id: number): Promise<void>;

  status(): ReplicaStatus;

  /**
   * Transfers leadership, fails pending calls, saves the state and releases all resources. Safe to call more than once.
   */
  close(): Promise<void>;
}
