import { statfs } from 'node:fs/promises';
import type { Clock, Timer } from '../../base/clock.ts';
import { KvraftError } from '../../base/errors.ts';
import { memoryUsage } from '../../base/memory-usage.ts';
import { Shared } from '../../base/shared.ts';
import type { Gate } from '../../service/access/gate.ts';
import { askAdmin } from '../../net/admin-client.ts';
import type { Address } from '../../net/tcp-sockets.ts';
import type { RpcService } from '../../protocols/rpc/rpc-service.ts';
import { isRaft } from '../../replica/raft-engine.ts';
import { freeBytes } from '../../wal/free-space.ts';
import type { ClusterConfig } from '../config.ts';
import type { Directory } from '../directory.ts';
import { askLeader } from '../members/ask-leader.ts';
import { answerAtLeader } from '../members/at-leader.ts';
import { planChange, type WantedChange } from '../members/plan.ts';
import type { MeasuredParts } from '../metrics.ts';
import type { ServerStatus } from '../status.ts';
import { GivenOut } from './given-out.ts';
import { Holders, type HoldersParts } from './holders.ts';
import { hasSecret, readOverview, type Overview, type OverviewParts } from './overview.ts';
import { answerPresence, isPresenceQuestion, type PresenceQuestion } from './presence.ts';
import { SeriesLog, type Series } from './series.ts';
import { SharedJson } from './shared-json.ts';
import { isSlowAnswer, joinRequests, type SlowAnswer, type SlowRequests } from './slow-requests.ts';
import { askAll } from './told.ts';

const SECOND_MS = 1_000;
/** The last hour of a server is long, and grows by a point every ten seconds. */
const SERIES_MS = 5_000;
/** Who is silent for longer counts as down: everybody waits for the slowest. */
const ANSWER_MS_MAX = 800;

export interface InsightParts extends Pick<
  MeasuredParts,
  'replica' | 'machine' | 'wal' | 'store' | 'admission'
> {
  readonly clock: Clock;
  readonly engine: ClusterConfig['engine'];
  readonly serverId: number;
  /** Of the data. */
  readonly folder: string;
  readonly directory: Pick<Directory, 'servers' | 'addressOf'>;
  readonly status: () => ServerStatus;
  readonly gate: Pick<Gate, 'leaseHolders'>;
  readonly rpc: Pick<RpcService, 'waitersFor'>;
}

/** What servers ask each other, so that any of them can tell of all. */
type Question = { readonly ask: 'slow' } | { readonly ask: 'series' } | PresenceQuestion;

function isQuestion(request: unknown): request is Question {
  if (typeof request !== 'object' || request === null || !('ask' in request)) return false;
  return request.ask === 'slow' || request.ask === 'series' || isPresenceQuestion(request);
}

const isSeries = (answer: unknown): answer is Series =>
  typeof answer === 'object' && answer !== null && 'series' in answer;

/** What a server can tell of itself and of the others: how they are, how they were, and what was slow. */
export class Insight {
  readonly #parts: InsightParts;
  readonly #series: SeriesLog;
  readonly #given: HoldersParts['given'];
  #secondTimer: Timer | null = null;
  /** Who holds what. */
  readonly holders: Holders;
  #freeBytes: number | null = null;
  /** What is told over HTTP. */
  readonly answers: SharedJson;
  readonly #overviews: Shared<Promise<Overview>>;
  readonly #slowRequests: Shared<Promise<SlowRequests>>;
  /** By the ids of the servers. */
  readonly #seriesOf: Shared<Promise<Series>>;

  constructor(parts: InsightParts) {
    this.#parts = parts;
    const { clock } = parts;
    this.#series = new SeriesLog(clock, () => this.#counts());
    const { machine, replica, directory } = parts;
    this.#given = {
      versions: new GivenOut(machine.version),
      leases: new GivenOut(machine.holdings.lastIds.lease),
      sessions: new GivenOut(machine.holdings.lastIds.session),
    };
    this.holders = new Holders({
      clock,
      machine,
      given: this.#given,
      logTimeMs: () => replica.logTimeMs,
      servers: () => directory.servers.map(({ id }) => id),
      ask: (server, question) => this.#ask(server, question),
    });
    this.#awaitNews();
    this.answers = new SharedJson(clock, machine.access);
    this.#overviews = new Shared(clock, SECOND_MS);
    this.#slowRequests = new Shared(clock, SECOND_MS);
    this.#seriesOf = new Shared(clock, SERIES_MS);
  }

  /** What the disk of the data has left, as somebody looked last; null: nobody knows. */
  get diskFreeBytes(): number | null {
    return this.#freeBytes;
  }

  /** All servers, as they are. */
  overview(): Promise<Overview> {
    const ask: OverviewParts['ask'] = (server, question) => this.#ask(server, question);
    return this.#overviews.get('', () => readOverview({ ...this.#parts, ask }));
  }

  /** Of all servers. */
  slowRequests(): Promise<SlowRequests> {
    return this.#slowRequests.get('', () => this.#askSlow());
  }

  /** Of a server during its last hour. Rejects with `NOT_FOUND` where there is no such server, else as `askAdmin`. */
  series(server: number): Promise<Series> {
    if (!this.#parts.directory.servers.some(({ id }) => id === server))
      return Promise.reject(new KvraftError('NOT_FOUND', `the cluster has no server ${server}`));
    return this.#seriesOf.get(String(server), async () => {
      const answer = await this.#ask(server, { ask: 'series' });
      if (isSeries(answer)) return answer;
      throw new KvraftError(
        'UNSUPPORTED_VERSION',
        `server ${server} runs an older kvraft, which remembers nothing`,
      );
    });
  }

  /** Answers another server, or the command line; undefined: that is not what was asked. */
  answer(request: unknown): object | undefined {
    if (!isQuestion(request)) return undefined;
    switch (request.ask) {
      case 'slow':
        return { requests: this.#parts.replica.slowRequests } satisfies SlowAnswer;
      case 'series':
        return this.#series.hour;
      default:
        return answerPresence(request, { ...this.#parts, leaseHolders: this.#parts.gate.leaseHolders });
    }
  }

  /** Has the members changed, or says only what that would cost. Gives its effects, in words. */
  async planOrChange(wanted: WantedChange, isTrial: boolean): Promise<readonly string[]> {
    const { replica, status, clock, directory, serverId } = this.#parts;
    if (!isRaft(replica)) {
      const message = 'under the engine primary-backup no server has a vote: change the configuration';
      throw new KvraftError('INVALID_ARGUMENT', message);
    }
    const { servers } = await this.overview();
    const { places = [], voters } = status();
    const running = servers.flatMap(({ id, up, isEmptied }) => (up && !isEmptied ? [id] : []));
    const plan = planChange(wanted, { places, voters, running, hasSecret: hasSecret(directory, serverId) });
    if (isTrial) return plan.costs;
    const around = { clock, addressOf: (server: number) => directory.addressOf(server) };
    const done = await askLeader(plan.request, [(request) => answerAtLeader(request, replica, around)]);
    return [...plan.costs, plan.done(done)];
  }

  stop(): void {
    this.#series.stop();
    this.#secondTimer?.cancel();
  }

  /** Notes what is executed next, within a second; a server that executes nothing need not wake up for it. */
  #awaitNews(): void {
    const { replica, clock } = this.#parts;
    replica.onExecuted = () => {
      replica.onExecuted = null;
      this.#secondTimer = clock.setTimer(SECOND_MS, () => this.#note());
    };
  }

  /** Remembers what was given out meanwhile. */
  #note(): void {
    this.#awaitNews();
    const { machine, clock } = this.#parts;
    const { versions, leases, sessions } = this.#given;
    const nowMs = clock.wallMs();
    versions.note(machine.version, nowMs);
    leases.note(machine.holdings.lastIds.lease, nowMs);
    sessions.note(machine.holdings.lastIds.session, nowMs);
  }

  async #askSlow(): Promise<SlowRequests> {
    const ids = this.#parts.directory.servers.map(({ id }) => id);
    const { told, silent } = await askAll(ids, (id) => this.#ask(id, { ask: 'slow' }), isSlowAnswer);
    return { requests: joinRequests(told), silent };
  }

  /** Asks a server through its LogPort; this one directly. */
  async #ask(server: number, question: Question | { readonly ask: 'status' }): Promise<unknown> {
    const { serverId, directory, status } = this.#parts;
    if (server === serverId) return this.answer(question) ?? status();
    const address: Address | undefined = directory.addressOf(server);
    if (address === undefined) throw new KvraftError('NOT_FOUND', `the cluster has no server ${server}`);
    return askAdmin({ ...address, timeoutMs: ANSWER_MS_MAX }, question);
  }

  #counts(): ReturnType<ConstructorParameters<typeof SeriesLog>[1]> {
    const { replica, machine, wal, store, admission, folder } = this.#parts;
    const { proposals, reads } = replica.measures;
    statfs(folder).then(
      (space) => (this.#freeBytes = freeBytes(folder, space)),
      () => (this.#freeBytes = null),
    );
    return {
      changes: machine.version,
      reads: machine.readCount,
      term: replica.node.term,
      connections: admission.connections,
      memoryBytes: memoryUsage().rss,
      diskBytes: wal.bytesOnDisk + store.bytesOnDisk,
      writeDurations: proposals.durations,
      readDurations: reads.durations,
      syncDurations: wal.syncDurations,
    };
  }
}
