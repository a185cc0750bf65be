/** Compacts the history, and then lets one server after the other free its space (docs/adr/0062-du-and-compact.md). */
import type {
  ClusterDisks,
  CompactedServer,
  Compaction,
  CompactRequest,
  MissingServer,
  ServerDisk,
} from '../../api/http/usage.ts';
import type { Clock } from '../../base/clock.ts';
import { invalid, KvraftError } from '../../common/errors.ts';
import { limits } from '../../common/limits.ts';
import { randomPrng } from '../../base/random-prng.ts';
import { randomHex } from '../../replication/replica/members/identity.ts';
import { timeBase } from '../../state/format/records.ts';
import { askAll } from '../peers/admin-client.ts';
import type { Directory } from '../peers/directory.ts';
import type { ServerParts } from '../status/parts.ts';
import type { AdminCaller } from '../service/admin.ts';
import type { CommandOutcome, KvService } from '../service/kv-service.ts';
import type { DiskAnswer, Reclaimed } from './local-space.ts';

const POLL_MS = 100;
/** Long enough for an election. */
const QUORUM_MS_MAX = 5_000;
/** How long to wait for the removal of deleted keys. An application that keeps deleting must not delay the compaction forever. */
const REMOVAL_MS_MAX = 120_000;
const SILENT_MS_MAX = 10_000;
const RECLAIM_MS_MAX = 3_600_000;
/** With less free space, a log segment or a checkpoint may not fit. */
const FULL_BELOW_BYTES = 256 * 1024 * 1024;

export interface CompactionHost extends Pick<ServerParts, 'machine'> {
  readonly replica: Pick<ServerParts['replica'], 'readBarrier' | 'leaderServer'>;
  readonly clock: Clock;
  readonly service: Pick<KvService, 'submit' | 'logTimeMs'>;
  readonly directory: Pick<Directory, 'servers'>;
  readonly ask: (server: number, message: object, timeoutMs?: number) => Promise<unknown>;
}

type Outcomes = Pick<Compaction, 'servers' | 'silent'>;
type Survey = Awaited<ReturnType<typeof survey>>;

const survey = ({ directory, ask }: CompactionHost, timeoutMs?: number) =>
  askAll<DiskAnswer>(
    directory.servers.map(({ id }) => id),
    (server) => ask(server, { ask: 'disk' }, timeoutMs),
    'disk',
  );

export async function readDisks(host: CompactionHost): Promise<ClusterDisks> {
  const { responses, silent } = await survey(host);
  return { servers: responses.map(({ answer }) => answer.disk), silent };
}

/** Rejects with `INVALID_ARGUMENT`, and with `ABORTED` if the caller leaves. A server that has begun to free its space then finishes. */
export const compact = (
  host: CompactionHost,
  request: CompactRequest,
  caller: AdminCaller,
): Promise<Compaction> => new CompactionRun(host, request, caller).run();

class CompactionRun {
  readonly #host: CompactionHost;
  readonly #request: CompactRequest;
  readonly #caller: AdminCaller;
  readonly #notes = new Set<string>();

  constructor(host: CompactionHost, request: CompactRequest, caller: AdminCaller) {
    this.#host = host;
    this.#request = request;
    this.#caller = caller;
  }

  async run(): Promise<Compaction> {
    const { machine } = this.#host;
    const { keepMs, version, isTrial = false } = this.#request;
    if (keepMs !== undefined && version !== undefined)
      throw invalid('specify either a duration to keep or a version, not both');
    let historyError = version === 0 ? null : await this.#catchUp();
    if (historyError === null && version !== undefined && version > machine.version) {
      const message = `version ${version} does not exist yet: the current version is ${machine.version}`;
      throw invalid(message);
    }
    if (!this.#isWhole && !machine.withheld.isEmpty)
      this.#notes.add(
        'The deleted values of keys without a history stay in the files. To erase them, discard the whole history.',
      );
    const first = await this.#survey();
    const disks = first.responses.map(({ answer }) => answer.disk);
    const oldestBefore = machine.oldestVersionIn('main');
    const result = (planned: number, { servers, silent }: Outcomes): Compaction => ({
      version: machine.version,
      oldestBefore,
      oldestAfter: Math.max(planned, machine.oldestVersionIn('main')),
      historyError,
      notes: [...this.#notes],
      servers,
      silent: [...first.silent, ...silent],
    });
    if (isTrial) {
      const servers = disks.map((disk) => ({
        server: disk.server,
        before: disk,
        after: disk,
        notes: [],
        isComplete: true,
      }));
      return result(historyError === null ? this.#target(first) : 0, { servers, silent: [] });
    }
    historyError ??= await this.#compactHistory(first);
    let outcomes = await this.#reclaimAll(disks);
    // Full disks refuse the compaction until their garbage is gone.
    if (historyError !== null && disks.some(({ freeBytes }) => (freeBytes ?? 0) < FULL_BELOW_BYTES)) {
      historyError = (await this.#catchUp()) ?? (await this.#compactHistory(await this.#survey()));
      if (historyError === null) outcomes = await this.#reclaimAll(disks);
    }
    return result(0, outcomes);
  }

  get #isWhole(): boolean {
    return this.#request.keepMs === undefined && this.#request.version === undefined;
  }

  /** A server that is left out keeps its garbage, and its scans do not hold back the compaction. */
  /** Only a real compaction waits for a busy server. */
  #survey(): Promise<Survey> {
    return survey(this.#host, this.#request.isTrial === true ? undefined : SILENT_MS_MAX);
  }

  /** The leader goes last, so that a problem shows on a follower first. */
  async #reclaimAll(disks: readonly ServerDisk[]): Promise<Outcomes> {
    const { machine, replica } = this.#host;
    const [oldest, leader] = [machine.oldestVersionIn('main'), replica.leaderServer()];
    const servers: CompactedServer[] = [];
    const silent: MissingServer[] = [];
    for (const before of disks.toSorted(
      (a, b) => Number(a.server === leader) - Number(b.server === leader),
    )) {
      const { server } = before;
      const outcome = await this.#reclaim(server, oldest);
      if (typeof outcome === 'string') silent.push({ server, why: outcome });
      else servers.push({ server, before, ...outcome });
    }
    return { servers: servers.sort((a, b) => a.server - b.server), silent };
  }

  /** Returns the reason for a failure, or null. */
  async #compactHistory(first: Survey): Promise<string | null> {
    const { machine, service, clock, ask } = this.#host;
    let latest = first;
    // Sessions record replies such as that of GETDEL. The command drops those that are overdue, even if the history is empty.
    const erases = this.#isWhole && !machine.withheld.isEmpty;
    if (this.#isWhole) {
      if (erases) await this.#pause(limits.replySparedMs);
      latest = await this.#afterRemovals(first);
      // Only a file that has ended before the compaction can be removed.
      await Promise.allSettled(latest.responses.map(({ server }) => ask(server, { ask: 'seal-history' })));
      const error = await this.#catchUp();
      if (error !== null) return error;
    }
    const version = this.#target(latest);
    if (version <= machine.oldestVersionIn('main') && !erases) return null;
    this.#checkCaller();
    const outcome = await new Promise<CommandOutcome>((resolve) =>
      service.submit(
        this.#caller.principal,
        { command: 'compact', version },
        clock.monotonicMs() + QUORUM_MS_MAX,
        resolve,
      ),
    );
    if (outcome.ok) {
      const { status } = outcome.result;
      return status === 'compacted' ? null : `the cluster refused the request: ${status}`;
    }
    const { code, message } = outcome.error;
    if (code === 'PERMISSION_DENIED' || code === 'UNAUTHENTICATED') throw outcome.error;
    return outcome.error.outcome === 'unknown' ? `${message}; it may still be compacted` : message;
  }

  /** A large deletion moves its records to the history in the background. They would survive a compaction that did not wait. */
  async #afterRemovals(first: Survey): Promise<Survey> {
    const { clock } = this.#host;
    const endMs = clock.monotonicMs() + REMOVAL_MS_MAX;
    let latest = first;
    while (latest.responses.some(({ answer }) => answer.isRemoving)) {
      if (clock.monotonicMs() >= endMs) {
        this.#notes.add('Deleted keys are still being removed: run the command again for their space.');
        break;
      }
      await this.#pause();
      latest = await this.#survey();
    }
    return latest;
  }

  /** The oldest version that is to stay, or 0 for all. */
  #target({ responses }: Survey): number {
    const { machine, service } = this.#host;
    const { keepMs, version } = this.#request;
    // Like etcd's Compact, this keeps a transaction whole.
    const whole = (at: number): number => {
      const state = machine.revisions.stateAt(at, 'main');
      return typeof state === 'number' ? state : 0;
    };
    if (version !== undefined) return whole(version);
    const wanted =
      keepMs === undefined
        ? machine.version + 1
        : whole(
            machine.past.versionAt(service.logTimeMs + machine.downtimeMs - keepMs, timeBase.elapsed) ?? 0,
          );
    const held = Math.min(...responses.map(({ answer }) => answer.heldVersion ?? Infinity));
    if (held >= wanted) return wanted;
    this.#notes.add(
      `The history from version ${held} on stays, because an export or another scan is reading it.`,
    );
    return held;
  }

  /** Returns the outcome, or why there is none. */
  async #reclaim(server: number, oldest: number): Promise<Reclaimed | string> {
    const { clock, ask } = this.#host;
    const message = { ask: 'reclaim', name: randomHex(randomPrng(), 4), oldest };
    const startMs = clock.monotonicMs();
    for (let heardMs = startMs; ; await this.#pause()) {
      this.#checkCaller();
      const answer = (await ask(server, message).catch(() => null)) as { outcome?: Reclaimed | null } | null;
      if (answer?.outcome != null) return answer.outcome;
      const nowMs = clock.monotonicMs();
      if (answer?.outcome === null) heardMs = nowMs;
      if (nowMs - heardMs > SILENT_MS_MAX) return 'has stopped answering';
      if (nowMs - startMs > RECLAIM_MS_MAX) return 'has not finished within an hour';
    }
  }

  /** Waits for a read barrier. Returns the reason for a failure, or null. */
  #catchUp(): Promise<string | null> {
    const { replica, clock } = this.#host;
    return new Promise((resolve) =>
      replica.readBarrier(clock.monotonicMs() + QUORUM_MS_MAX, (outcome) =>
        resolve(outcome.ok ? null : `there is no quorum (${outcome.error.message})`),
      ),
    );
  }

  async #pause(delayMs = POLL_MS): Promise<void> {
    await new Promise<void>((resolve) => this.#host.clock.setTimer(delayMs, resolve));
    this.#checkCaller();
  }

  #checkCaller(): void {
    if (this.#caller.signal?.aborted === true)
      throw new KvraftError('ABORTED', 'the compaction was interrupted: repeat it to continue');
  }
}
