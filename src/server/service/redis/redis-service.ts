import { databasePrefix, REDIS_PREFIX, type RedisRequest } from '../../../api/redis/request.ts';
import type { Clock } from '../../../base/clock.ts';
import { silentLogger, type Logger } from '../../../base/logger.ts';
import { FailureLog } from '../../../common/failure-log.ts';
import type { KvraftError } from '../../../common/errors.ts';
import { countsCommand, cursorsCommand, eventsCommand } from '../../../state/redis/commands/pubsub.ts';
import { namedKeys } from '../../../state/redis/table.ts';
import type { WriteOp, WriteOutcome } from '../requests.ts';
import type { WatchHub } from '../watch/hub.ts';
import { AclLog } from './acl-log.ts';
import { RedisClients } from './clients.ts';
import { ScanCursors } from './cursors.ts';
import { InertParameters } from './inert-parameters.ts';
import type { ProbedReplica } from './lag-probe.ts';
import { Polls } from './polls.ts';
import { ReadOnlyScripts } from './read-only-scripts.ts';
import { RedisStatistics } from './statistics.ts';
import { SubscriptionMemory } from './subscription-memory.ts';
import { Subscriptions, type TimeoutClock } from './subscriptions.ts';
import { Tracking } from './tracking.ts';
import { Waiters } from './waiters.ts';

/** The timeout for updating the subscription counts or the cursors. It outlasts an election, after which a cut-off server closes its connections. */
const UPDATE_MS_MAX = 30_000;

/** Counting this many keys takes a few milliseconds. */
const COUNTED_KEYS_MAX = 2_000;

/** Executes an operation of the server itself, in a batch of its own. */
export type WriteAlone = (op: WriteOp, deadlineMs: number, done: (outcome: WriteOutcome) => void) => void;

/** What all Redis ports of one server share: their clients, and those among them that wait for keys or messages. */
export class RedisService {
  readonly clients = new RedisClients();
  readonly statistics: RedisStatistics;
  readonly aclLog = new AclLog();
  readonly inertParameters: InertParameters;
  readonly waiters: Waiters;
  readonly polls: Polls;
  readonly subscriptions: Subscriptions;
  readonly tracking: Tracking;
  readonly cursors: ScanCursors;
  readonly scripts: ReadOnlyScripts;
  readonly #write: WriteAlone;
  readonly #machine: WatchHub['machine'];

  constructor(
    hub: WatchHub,
    replica: ProbedReplica & {
      readonly stalls: TimeoutClock;
      readonly logTime: { nowMs(): number };
      readonly damage?: { readonly refusal: KvraftError | null };
    },
    clock: Clock,
    serverId: number,
    write: WriteAlone,
    logger: Logger = silentLogger,
  ) {
    this.inertParameters = new InertParameters(FailureLog.of(logger, clock));
    this.#write = write;
    this.#machine = hub.machine;
    this.statistics = new RedisStatistics(hub.machine.redis.keyStatistics);
    this.waiters = new Waiters(hub);
    this.polls = new Polls(hub.machine, this.waiters, () => (replica.damage?.refusal ?? null) !== null);
    const memory = new SubscriptionMemory(hub.memory, {
      requestBytesMax: () => hub.machine.settings.redisRequestMemoryBytesMax,
      othersBytes: () => hub.machine.pubsub.bytesExcept(String(serverId), replica.logTime.nowMs()),
    });
    this.subscriptions = new Subscriptions(
      hub,
      String(serverId),
      memory,
      clock,
      replica.stalls,
      (isComplete, counts, done) =>
        this.#run(countsCommand(serverId, isComplete, counts), clock.monotonicMs() + UPDATE_MS_MAX, done),
    );
    const incarnation = `${serverId} ${Math.floor(clock.wallMs())}`;
    let lastId = 0;
    const newId = (): string => `${incarnation} ${++lastId}`;
    this.tracking = new Tracking(hub, replica, clock, newId);
    this.cursors = new ScanCursors(hub.machine, clock, hub.memory, newId, (fields, done) =>
      this.#run(cursorsCommand(fields), clock.monotonicMs() + UPDATE_MS_MAX, done),
    );
    this.scripts = new ReadOnlyScripts(hub.machine, clock, (...command) => this.#run(...command));
    hub.machine.access.observe(() => this.clients.closeRevoked(clock));
    hub.machine.pubsub.onCursors = (fields) => this.cursors.learn(fields);
  }

  /** Takes one step in counting the expiring keys of a state that was saved without their totals. Returns true if none is left. */
  countExpiries(): boolean {
    return this.#machine.redis.countExpiries(COUNTED_KEYS_MAX);
  }

  /** Whether `maxmemory` is set, and is the only storage limit on the database of a request and on the keys that it names. */
  hasOnlyMaxmemory(request: RedisRequest): boolean {
    const { quotas } = this.#machine;
    const hasOtherLimit = (key: string): boolean =>
      quotas
        .matching(key)
        .some(
          ({ prefix, limits }) =>
            limits.keys !== undefined || (limits.bytes !== undefined && prefix !== REDIS_PREFIX),
        );
    if (quotas.find(REDIS_PREFIX)?.limits.bytes === undefined) return false;
    for (const { key } of namedKeys(request)) if (hasOtherLimit(key)) return false;
    return !hasOtherLimit(databasePrefix(request.database));
  }

  /** Sets `notify-keyspace-events` for the cluster. The caller must have authorized the change. */
  setEvents(events: string, deadlineMs: number, done: (failure: KvraftError | null) => void): void {
    this.#run(eventsCommand(events), deadlineMs, (result) =>
      done(typeof result === 'boolean' ? null : result),
    );
  }

  #run(args: readonly string[], deadlineMs: number, done: (result: boolean | KvraftError) => void): void {
    this.#write({ op: 'redis', request: { database: 0, resp: 2, commands: [args] } }, deadlineMs, (outcome) =>
      done(outcome.ok ? outcome.results[0]?.status === 'ok' : outcome.error),
    );
  }
}
