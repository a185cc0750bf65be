import { statfsSync } from 'node:fs';
import { statfs } from 'node:fs/promises';
import type { Series } from '../../api/http/series.ts';
import type { Clock, Timer } from '../../base/clock.ts';
import { KvraftError } from '../../common/errors.ts';
import { memoryUsage } from '../../base/memory-usage.ts';
import { Shared } from '../../base/shared.ts';
import { freeBlockBytes, freeBytes } from '../../common/free-space.ts';
import { askAll } from '../peers/admin-client.ts';
import { findProblems } from '../problems/problems.ts';
import type { DiskUse, ServerParts, Usage } from '../status/parts.ts';
import type { Activity } from '../service/activity/activity.ts';
import { CounterTimes } from './counter-times.ts';
import { Holders, type HoldersParts } from './holders.ts';
import { readOverview, type Overview, type OverviewParts } from './overview.ts';
import { ProblemSampler } from './problem-sampler.ts';
import { SeriesLog, type Counts } from './series.ts';
import { joinRequests, SLOW_QUESTION, type SlowAnswer, type SlowRequests } from './slow-requests.ts';

const SECOND_MS = 1_000;
/** How long a time series is cached. An hour of samples is large, and gains only one sample every ten seconds. */
const SERIES_MS = 5_000;

export interface DiagnosticsParts
  extends OverviewParts, Pick<ServerParts, 'replica' | 'machine' | 'wal' | 'store' | 'admission'> {
  readonly clock: Clock;
  readonly askForReport: OverviewParts['ask'];
  readonly service: { readonly activity: Pick<Activity, 'keysRead'> };
  /** The data directory. */
  readonly dataDirectory: string;
}

/** Samples this server, and collects status, time series and slow requests from all servers. Results are cached briefly. */
export class Diagnostics {
  readonly holders: Holders;
  readonly problems: ProblemSampler;
  /** Free disk space as of the last sample, or null if unknown. */
  diskFreeBytes: number | null = null;
  /** The inodes of the data disk as of the last sample, or null if unknown. */
  inodes: Usage | null = null;
  /** The size of the state file as of the last sample. */
  stateFileBytes = 0;
  readonly #parts: DiagnosticsParts;
  readonly #series: SeriesLog;
  readonly #times: HoldersParts['times'];
  #secondTimer: Timer | null = null;
  readonly #overviews: Shared<Promise<Overview>>;
  readonly #slowRequests: Shared<Promise<SlowRequests>>;
  /** Cached time series, by server id. */
  readonly #seriesOf: Shared<Promise<Series>>;

  constructor(parts: DiagnosticsParts) {
    this.#parts = parts;
    const { clock, machine, replica, askForReport: ask } = parts;
    this.#series = new SeriesLog(clock, () => this.#counts());
    this.#times = {
      versions: new CounterTimes(machine.version),
      leases: new CounterTimes(machine.listings.lastIds.lease),
      sessions: new CounterTimes(machine.listings.lastIds.session),
    };
    const servers = (): number[] => this.#servers;
    const logTimeMs = (): number => replica.logTime.nowMs();
    this.holders = new Holders({ clock, machine, times: this.#times, logTimeMs, servers, ask });
    this.problems = new ProblemSampler(
      clock,
      async () => findProblems((await this.overview()).observation),
      parts.admission.onException,
    );
    this.#awaitEntry();
    this.#overviews = new Shared(clock, SECOND_MS);
    this.#slowRequests = new Shared(clock, SECOND_MS);
    this.#seriesOf = new Shared(clock, SERIES_MS);
  }

  /** The time series of this server. */
  get hour(): Series {
    return this.#series.hour;
  }

  overview(): Promise<Overview> {
    return this.#overviews.get('', () => readOverview(this.#parts));
  }

  slowRequests(): Promise<SlowRequests> {
    return this.#slowRequests.get('', async () => {
      const ask = (server: number): Promise<unknown> => this.#parts.askForReport(server, SLOW_QUESTION);
      const { responses, silent } = await askAll<SlowAnswer>(this.#servers, ask, 'requests');
      return { requests: joinRequests(responses), silent };
    });
  }

  /** The time series of any server. Rejects with `NOT_FOUND` if there is no such server, otherwise as `askAdmin` does. */
  series(server: number): Promise<Series> {
    return this.#seriesOf.get(String(server), async () => {
      const answer = await this.#parts.askForReport(server, { ask: 'series' });
      if ('series' in Object(answer)) return answer as Series;
      throw new KvraftError('UNREACHABLE', `server ${server} is still starting`, { retryable: true });
    });
  }

  /** Measures the data disk now, because the last sample may be older than what has filled it. Undefined if its size is unknown. */
  diskUse(): DiskUse | undefined {
    const { wal, store, machine, dataDirectory } = this.#parts;
    try {
      const space = statfsSync(dataDirectory);
      // The used blocks have the same unit as the available ones.
      space.bavail = space.blocks - space.bfree;
      const usedBytes = freeBlockBytes(space);
      const ownBytes = wal.bytesOnDisk + store.bytesOnDisk + store.heldBytes + (store.pinned?.bytes ?? 0);
      if (usedBytes === Infinity) return undefined;
      const { cacheBytes } = machine.space;
      return { ownBytes, otherBytes: Math.max(0, usedBytes - ownBytes), cacheBytes };
    } catch {
      return undefined;
    }
  }

  stop(): void {
    this.#series.stop();
    this.problems.stop();
    this.#secondTimer?.cancel();
  }

  get #servers(): number[] {
    return this.#parts.directory.servers.map(({ id }) => id);
  }

  /** Samples the counters a second after the next applied entry, so an idle server does not wake up. */
  #awaitEntry(): void {
    const { replica, machine, clock } = this.#parts;
    const sample = (): void => {
      this.#awaitEntry();
      const nowMs = clock.wallMs();
      this.#times.versions.note(machine.version, nowMs);
      this.#times.leases.note(machine.listings.lastIds.lease, nowMs);
      this.#times.sessions.note(machine.listings.lastIds.session, nowMs);
    };
    replica.onExecuted = () => {
      replica.onExecuted = null;
      this.#secondTimer = clock.setTimer(SECOND_MS, sample);
    };
  }

  #counts(): Counts {
    const { replica, machine, wal, store, admission, dataDirectory } = this.#parts;
    const { proposals, reads } = replica.requests.measures;
    statfs(dataDirectory).then(
      (space) => {
        this.diskFreeBytes = freeBytes(space);
        this.inodes = { used: space.files - space.ffree, limit: space.files };
      },
      () => (this.diskFreeBytes = null),
    );
    this.stateFileBytes = store.mappedBytes;
    return {
      changes: machine.changeCount,
      reads: this.#parts.service.activity.keysRead,
      termCount: replica.termCount,
      connections: admission.connections,
      memoryBytes: memoryUsage().rss,
      diskBytes: wal.bytesOnDisk + store.bytesOnDisk,
      writeDurations: proposals.durations,
      readDurations: reads.durations,
      syncDurations: wal.syncDurations,
    };
  }
}
