import { EventEmitter } from 'node:events';
import { KvraftError, messageOf } from '../../common/errors.ts';
import { limits } from '../../common/limits.ts';
import type { Logger } from '../../base/logger.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { valueBytes } from '../../client/input.ts';
import type { TcpTransport } from '../../replication/net/tcp-transport.ts';
import type { Verdict } from '../../replication/replica/integrity/verdicts.ts';
import type { OpenPart } from '../../replication/replica/open/open-data-directory.ts';
import { openReplica, type OpenReplica } from '../../replication/replica/open/open-replica.ts';
import { closeMember, handOver, type MemberParts } from '../runtime/lifecycle.ts';
import { randomPrng } from '../../base/random-prng.ts';
import { askAt, askServers } from '../peers/admin-client.ts';
import { answerPeer, type Member } from '../admin/dispatch.ts';
import { adminRequests } from '../admin/requests.ts';
import { ConfiguredSource, FIRST_CHECK_MS, REMOVED } from '../members/joiner/configured-source.ts';
import { Joiner, keyOf, type AskPeer } from '../members/joiner/joiner.ts';
import { historyOf, localOf } from '../members/joiner/local.ts';
import type { PeerStatus } from '../members/joiner/standing.ts';
import { openLmdbStore } from '../../storage/store/lmdb-backend.ts';
import type { DirectoryLock } from '../../storage/wal/directory-lock.ts';
import { nodeVfs } from '../../storage/wal/node-vfs.ts';
import { Guard } from './guard.ts';
import type { ReplicaConfig } from './options.ts';
import { Proposer } from './proposer.ts';
import type { Replica, ReplicaEvents, ReplicaStatus } from './replica.ts';
import { ReplicatedMachine } from './replicated-machine.ts';
import type { Context, StateMachine } from './state-machine.ts';

export interface ReplicaParts<Result> {
  readonly config: ReplicaConfig;
  readonly stateMachine: StateMachine<Result>;
  readonly logger: Logger;
  /** The replica takes ownership of `lock` and `transport`. */
  readonly lock: DirectoryLock;
  readonly transport: TcpTransport;
  /** Receives each opened resource, so that the caller can close it if the constructor throws. */
  readonly onOpened: (part: OpenPart) => void;
}

/** A replica cannot rebuild itself, because only the application can supply a state machine in its initial state. */
function exclusionError({ kind, reason }: Verdict): KvraftError {
  const rebuild = 'open it once with `rebuild: true` and a new state machine, while the other replicas run';
  const advice =
    kind === 'cloned'
      ? `keep the original running; only if that is lost, ${rebuild}`
      : `to discard its data, ${rebuild}`;
  return new KvraftError('WRONG_INCARNATION', `this replica cannot run: ${reason}; ${advice}`);
}

/** Runs the application's state machine on the same replica implementation that a kvraft server uses. */
export class RunningReplica<Result> extends EventEmitter<ReplicaEvents> implements Replica<Result> {
  readonly closed: Promise<void>;
  readonly #config: ReplicaConfig;
  readonly #guard = new Guard(nodeClock, (error) => this.#fail(error));
  readonly #open: OpenReplica<ReplicatedMachine<Result>>;
  readonly #proposer: Proposer<Result>;
  readonly #member: MemberParts;
  readonly #joiner: Joiner;
  /** A reason for not serving that only the other replicas can report, such as removal from the group. */
  #waiting = '';
  #isOpen = false;
  #ending: Promise<void> | null = null;
  #failure: KvraftError | null = null;
  #onClosed = (_error: KvraftError | null): void => undefined;

  constructor(parts: ReplicaParts<Result>) {
    super();
    const { config, lock, transport } = parts;
    this.#config = config;
    this.closed = new Promise((resolve, reject) => {
      this.#onClosed = (error) => (error === null ? resolve() : reject(error));
    });
    const open = this.#opened(parts);
    const { replica, identity, store, wal, verdicts } = open;
    if (verdicts.exclusion) throw exclusionError(verdicts.exclusion);
    replica.damage.onChange = () => {
      if (verdicts.exclusion) this.#fail(exclusionError(verdicts.exclusion));
    };
    this.#open = open;
    this.#member = { ...open, lock, transport };
    const run = { member: identity.member, boot: wal.openings };
    const { clock } = this.#guard;
    this.#proposer = new Proposer({ replicator: replica, run, clock, timeoutMs: config.requestTimeoutMs });
    const save = store.beforeFreeze;
    store.beforeFreeze = (bytesMax) => this.#failure === null && this.#guard.run(() => save(bytesMax), false);
    this.#guard.log(wal);
    replica.onLeaderChange = (leader) => queueMicrotask(() => this.emit('leader', leader));
    const others = config.servers.filter((server) => server.id !== config.id);
    const ask: AskPeer = async (at, request) => {
      const address = others.find((each) => keyOf(each) === keyOf(at));
      return address === undefined ? null : askAt(address)(request);
    };
    const source = new ConfiguredSource({
      ...{ ask, logger: parts.logger, others: () => others },
      // It never counts as empty, because a new replica joins only through the `rebuild` option.
      local: () => ({ ...localOf({ ...open, transport }), stage: 'member' }),
      timeline: () => historyOf(replica).timeline,
      onRemoved: (isRemoved) => (this.#waiting = isRemoved ? REMOVED : ''),
      restart: async () => undefined,
    });
    this.#joiner = new Joiner(nodeClock, ask, source);
    this.#joiner.hurry(FIRST_CHECK_MS);
    this.#isOpen = true;
    this.#guard.run(() => replica.start(), undefined);
  }

  get id(): number {
    return this.#config.id;
  }

  get leader(): number | null {
    return this.#ending === null ? this.#open.replica.leaderServer() : null;
  }

  get isLeader(): boolean {
    return this.leader === this.id;
  }

  propose(command: string | Uint8Array): Promise<Result> {
    return new Promise((resolve, reject) => {
      this.#proposer.propose(valueBytes(command, 'a command'), (answer) => {
        if (answer.ok) resolve(answer.result);
        else reject(answer.error);
      });
    });
  }

  read<T>(query: (context: Pick<Context, 'timeMs'>) => T): Promise<T> {
    const deadlineMs = nodeClock.monotonicMs() + this.#config.requestTimeoutMs;
    return new Promise((resolve, reject) => {
      this.#open.replica.readBarrier(deadlineMs, (outcome) => {
        if (!outcome.ok) return reject(outcome.error);
        try {
          resolve(query({ timeMs: outcome.stampMs }));
        } catch (error) {
          reject(error);
        }
      });
    });
  }

  async remove(id: number): Promise<void> {
    await askServers({ kind: 'remove', server: id }, this.#config.servers);
  }

  status(): ReplicaStatus {
    const { role, term, commitIndex, lastApplied, voters, learners, waiting } = this.#open.replica.status();
    return { role, term, commitIndex, lastApplied, voters, learners, waiting: this.#waiting || waiting };
  }

  /** Handles an admin request from another replica. The default response is this replica's status. */
  answer(request: unknown): Promise<unknown> {
    const member: Member = {
      replica: this.#open.replica,
      clock: nodeClock,
      status: () => this.#ownStatus(),
      addressOf: (id) => this.#config.servers.find((server) => server.id === id),
    };
    // The application configures the replicas' addresses, so admin requests cannot add or move replicas.
    const { serving, remove } = adminRequests;
    return answerPeer({ serving, remove }, member, request);
  }

  async close(): Promise<void> {
    this.#ending ??= this.#end();
    await this.#ending;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #ownStatus(): PeerStatus {
    return { ...this.#open.replica.status(), id: this.id, leaderId: this.leader };
  }

  #opened({
    config,
    stateMachine,
    logger,
    transport,
    onOpened,
  }: ReplicaParts<Result>): OpenReplica<ReplicatedMachine<Result>> {
    const { clock } = this.#guard;
    const prng = randomPrng();
    return openReplica({
      serverId: config.id,
      servers: config.servers.map(({ id }) => id),
      directory: config.dataDir,
      vfs: nodeVfs,
      // No cache is needed, because the stored state is not read again until the next start.
      openStore: (path) =>
        openLmdbStore(path, { clock, prng, checkpointIntervalMs: Infinity, cacheBytes: 0 }),
      makeMachine: (storage) => new ReplicatedMachine(storage, stateMachine),
      transport: this.#guard.transport(transport),
      clock,
      prng,
      logger,
      options: config.replica,
      segmentBytes: limits.segmentBytes,
      onFatal: (error) => this.#fail(error),
      onOpened,
    });
  }

  /** Stops the replica after a fatal error. Nothing more is acknowledged or applied. */
  #fail(error: unknown): void {
    // Ignore errors from a replica that failed to open. The caller of `openReplica` already has the cause.
    if (!this.#isOpen) return;
    this.#failure ??=
      error instanceof KvraftError
        ? error
        : new KvraftError('INTERNAL', messageOf(error), { outcome: 'unknown', cause: error });
    this.#open.replica.stop();
    this.#ending ??= this.#end();
  }

  async #end(): Promise<void> {
    this.#joiner.stop();
    if (this.#failure === null) await handOver(this.#open.replica, nodeClock);
    await closeMember(this.#member);
    this.#onClosed(this.#failure);
  }
}
