/** What a server knows as a Sentinel: which servers respond, and which ones its clients take for the master. */
import type { Clock, Timer } from '../../../../base/clock.ts';
import type { Subscriptions } from '../../../service/redis/subscriptions.ts';
import { formedSet, type PeerProgress, type RedisCluster, type RedisServer } from '../cluster-view.ts';
import { SentinelEvent } from './events.ts';
import { GuestSubscriptions } from './guests.ts';
import { SILENT_MS_MIN, Switches } from './switches.ts';

const PROBE_EVERY_MS = 1_000;
/** A follower is down if it lacks an entry that another server had applied this many rounds of probes ago. */
const LAG_ROUNDS_MAX = 2;
/** How long a request waits for the probes that it has started. Clients give a Sentinel as little as 100 ms. */
const FIRST_ROUND_MS_MAX = 50;
/** Without a Sentinel port, probing stops after this long without a request or a subscriber. */
const IDLE_MS_MAX = 60_000;

/** The outcome of the probes of one server. */
export interface PeerHealth {
  readonly isDown: boolean;
  /** True if the server knew no leader although this server did. */
  readonly isCutOff: boolean;
  readonly appliedIndex: number;
  /** The monotonic time of the last response, or else of the first probe. */
  readonly seenMs: number;
}

/** The id of a primary that this server has yet to join. */
const AWAITED = -1;

/** The leader if it has a known Redis port, and otherwise this server. With `replicaof`, only a leader or a starting primary names itself. */
export function masterOf(cluster: RedisCluster): RedisServer {
  const awaited = cluster.replication?.awaitedPrimary ?? null;
  if (awaited !== null) return { id: AWAITED, data: { ...awaited, isAnnounced: true }, sentinel: null };
  const servers = cluster.servers();
  const withId = (wanted: number | null): RedisServer | undefined => servers.find(({ id }) => id === wanted);
  return (
    withId(cluster.leader()) ??
    withId(cluster.replication?.role.expectedMaster ?? null) ??
    withId(formedSet(cluster)?.formerLeader() ?? null) ??
    (withId(cluster.own().id) as RedisServer)
  );
}

/** One monitor serves all Redis ports of a server. */
export class SentinelMonitor {
  readonly guests = new GuestSubscriptions();
  readonly #cluster: RedisCluster;
  readonly #clock: Clock;
  readonly #subscriptions: Subscriptions;
  readonly #health = new Map<number, PeerHealth>();
  /** The servers that clients may have been sent to as the master, by id. */
  readonly #masters = new Map<number, RedisServer>();
  /** The servers of the last round of probes. A server that is removed must still be announced as down. */
  #known: readonly RedisServer[] = [];
  readonly #probing = new Set<number>();
  readonly #switches = new Switches<number>((event) => this.#publish(event));
  #roundDueMs = 0;
  /** The highest applied index that was known at each of the last rounds, from the oldest. */
  readonly #highestIndexes = Array.from({ length: LAG_ROUNDS_MAX + 1 }, () => 0);
  #lastUsedMs = 0;
  #firstRoundTimer: Timer | null = null;
  /** Without a Sentinel port, only former masters are probed until a client asks for replicas. */
  #probesAll: boolean;
  /** The requests that wait for the first round of probes; null after it. */
  #waiting: (() => void)[] | null = [];

  constructor(cluster: RedisCluster, clock: Clock, subscriptions: Subscriptions) {
    this.#cluster = cluster;
    this.#clock = clock;
    this.#subscriptions = subscriptions;
    this.#probesAll = cluster.mode !== 'combined';
  }

  /** A server that has not been probed counts as healthy. */
  healthOf(server: number): PeerHealth {
    const appliedIndex = server === this.#cluster.own().id ? this.#cluster.progress().appliedIndex : 0;
    const seenMs = this.#clock.monotonicMs();
    return this.#health.get(server) ?? { isDown: false, isCutOff: false, appliedIndex, seenMs };
  }

  /** Records that this master has been reported to a client. */
  named(master: RedisServer): RedisServer {
    this.#masters.set(master.id, master);
    return master;
  }

  /** Calls back once all servers have been probed. Only the first calls wait, because clients give a Sentinel little time. */
  whenProbed(done: () => void): void {
    this.#lastUsedMs = this.#clock.monotonicMs();
    if (this.#waiting === null) return done();
    this.#waiting.push(done);
    if (!this.#probesAll)
      this.#firstRoundTimer = this.#clock.setTimer(FIRST_ROUND_MS_MAX, () => this.#abandonFirstRound());
    this.#probesAll = true;
    if (this.#known.length === 0) this.#probeAll();
  }

  /** Must be called regularly. */
  tick(): void {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs >= this.#roundDueMs) this.#startRound(nowMs);
    this.#switches.tick(nowMs);
    if (this.#cluster.leader() === null) return;
    const master = this.named(masterOf(this.#cluster));
    for (const { id } of this.#masters.values()) {
      if (id === master.id) continue;
      // Without a Sentinel port, a former leader still calls itself the master. An event would make its clients drop working
      // connections and send their commands twice.
      if (this.#cluster.mode !== 'combined' || formedSet(this.#cluster) !== null) this.#switchFrom(id);
      else if (this.#hasSubscribers()) this.#probe(id);
    }
  }

  #hasSubscribers(): boolean {
    return !this.guests.isEmpty || this.#subscriptions.hasFailoverSubscribers;
  }

  #startRound(nowMs: number): void {
    this.#roundDueMs = nowMs + PROBE_EVERY_MS;
    const indexes = [this.#cluster.progress(), ...this.#health.values()].map(
      ({ appliedIndex }) => appliedIndex,
    );
    this.#highestIndexes.shift();
    this.#highestIndexes.push(Math.max(...indexes));
    if (!this.#probesAll) return;
    if (this.#cluster.mode !== 'combined' || this.#waiting !== null || this.#hasSubscribers())
      this.#lastUsedMs = nowMs;
    if (nowMs - this.#lastUsedMs < IDLE_MS_MAX) this.#probeAll();
    else this.#stopProbing();
  }

  #stopProbing(): void {
    this.#probesAll = false;
    this.#known = [];
    this.#health.clear();
    this.#waiting = [];
  }

  #probeAll(): void {
    const servers = this.#cluster.servers();
    for (const server of this.#known.filter(({ id }) => !servers.some((each) => each.id === id))) {
      this.#health.delete(server.id);
      this.#announce('+sdown', '+sdown', server);
    }
    this.#known = servers;
    const { appliedIndex } = this.#cluster.progress();
    for (const server of servers) {
      if (server.id === this.#cluster.own().id) this.#record(server, { hasLeader: true, appliedIndex });
      else this.#probe(server.id);
    }
    if (this.#probing.size === 0) this.#endFirstRound();
  }

  #probe(id: number): void {
    if (id === this.#cluster.own().id || this.#probing.has(id)) return;
    this.#probing.add(id);
    const startMs = this.#clock.monotonicMs();
    this.#cluster.probe(id, (progress) => {
      this.#probing.delete(id);
      if (progress === null && this.#cluster.leader() !== null) this.#switchFrom(id, true);
      if (progress === null && this.#clock.monotonicMs() - startMs >= SILENT_MS_MIN)
        this.#switches.provedSilent(id);
      const server = this.#known.find((each) => each.id === id);
      if (server !== undefined) this.#record(server, progress);
      if (this.#probesAll && this.#probing.size === 0) this.#endFirstRound();
    });
  }

  /** The servers that have not responded yet count as down until they do. */
  #abandonFirstRound(): void {
    for (const server of this.#known) if (!this.#health.has(server.id)) this.#record(server, null);
    this.#endFirstRound();
  }

  #endFirstRound(): void {
    this.#firstRoundTimer?.cancel();
    this.#firstRoundTimer = null;
    const waiting = this.#waiting ?? [];
    this.#waiting = null;
    for (const done of waiting) done();
  }

  #record(server: RedisServer, progress: PeerProgress | null): void {
    const isNew = !this.#health.has(server.id);
    const before = this.healthOf(server.id);
    const isCutOff = progress?.hasLeader === false && this.#cluster.leader() !== null;
    const dueIndex = server.id === this.#cluster.leader() ? 0 : (this.#highestIndexes[0] ?? 0);
    // A single probe can arrive just before the news of an election.
    const isDown =
      progress === null ||
      progress.appliedIndex < dueIndex ||
      (isCutOff && (before.isCutOff || before.isDown));
    const seen = progress && { appliedIndex: progress.appliedIndex, seenMs: this.#clock.monotonicMs() };
    this.#health.set(server.id, { ...before, ...seen, isDown, isCutOff });
    if (this.#waiting !== null) return;
    if (isNew) this.#announce('+slave', '+sentinel', server);
    const change = isDown ? '+sdown' : '-sdown';
    if (isDown !== before.isDown) this.#announce(change, change, server);
  }

  /** ioredis and go-redis listen for `+switch-master`, and node-redis for `+sdown` and `+slave`. */
  #switchFrom(id: number, isDown = this.healthOf(id).isDown): void {
    const former = this.#masters.get(id);
    const master = masterOf(this.#cluster);
    if (former === undefined || id === master.id) return;
    this.#masters.delete(id);
    const { masterName } = this.#cluster;
    if (isDown) this.#publish(SentinelEvent.about('+sdown', 'master', former, masterName, master));
    const event = SentinelEvent.switchMaster(masterName, former, master);
    this.#switches.publish(id, event, this.#clock.monotonicMs());
    if (this.#cluster.mode !== 'combined') this.#probe(id);
    if (!isDown) this.#publish(SentinelEvent.about('+slave', 'slave', former, masterName, master));
  }

  /** Publishes an event for each of the two roles of a server. */
  #announce(asReplica: string, asSentinel: string, server: RedisServer): void {
    const { masterName } = this.#cluster;
    const master = masterOf(this.#cluster);
    const role = server.id === master.id ? 'master' : 'slave';
    this.#publish(SentinelEvent.about(asReplica, role, server, masterName, master));
    this.#publish(SentinelEvent.about(asSentinel, 'sentinel', server, masterName, master));
  }

  #publish(event: SentinelEvent): void {
    this.#subscriptions.publishLocally(event);
    this.guests.publish(event);
  }
}
