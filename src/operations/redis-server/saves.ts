/** Decides when a running server saves Redis's files: on request, by rule, and when it stops. One save runs at a time. */
import { realpathSync } from 'node:fs';
import { encodeUtf8 } from '../../base/byte-strings.ts';
import type { Clock, Timer } from '../../base/clock.ts';
import { oneAtATime } from '../../base/one-at-a-time.ts';
import { KvraftError, messageOf } from '../../common/errors.ts';
import type { FailureLog } from '../../common/failure-log.ts';
import { supports } from '../../common/releases.ts';
import type { RedisHost } from '../../server/ports/redis-host.ts';
import type { Fields } from '../../server/protocols/redis/cluster-view.ts';
import type {
  SaveAtStop,
  SavedFiles,
  SaveRule,
  Snapshots,
  WriteBackRequest,
} from '../../server/protocols/redis/snapshots.ts';
import type { RunningServer } from '../../server/runtime/setup.ts';
import { LOADING } from '../../server/status/subsystems/access.ts';
import { SAVE_POLICIES } from './dump-writer.ts';
import type { LoadProgress } from './load-progress.ts';
import { entriesIn } from './redis-files.ts';
import { saveFiles } from './save-files.ts';
import { placeGuard, removeGuard } from './start-guard.ts';
import type { Translation } from './translate.ts';
import type { Volume } from './volume.ts';

const CHECK_EVERY_MS = 500;
/**
 * After a save, the rules wait this many times as long as its dump took, so that large dumps do not follow each other without a break. The
 * wait for a checkpoint before the dump does not count: it can take seconds for a single key.
 */
const BREAK_FACTOR = 4;
/** The rules wait this long after a failure, and twice as long after each further one. */
const RETRY_MS = { first: 5_000, max: 600_000 } as const;
/** For a server that has an append-only file instead of rules, so that a job which copies that file does not get the same data forever. */
const APPEND_ONLY_RULES: readonly SaveRule[] = [{ seconds: 3_600, changes: 1 }];
/** A member waits this long for its cluster. That covers an election, and leaves a container's grace period for the save. */
const CATCH_UP_MS_MAX = 3_000;

const GUARD_RETRY_MS = 5_000;

const NO_QUORUM =
  'this server cannot confirm that it has all writes, because it reaches no leader: start a majority of the voters, or stop this server and run kvraft redis-server --write-back';
const UNCONFIRMED =
  "the other servers have stopped or are unreachable, so Redis's files can lack the last writes: before you start Redis, run kvraft redis-server --write-back";

type Kind = Exclude<keyof typeof SAVE_POLICIES, 'offline'>;

interface Run {
  readonly kind: Kind;
  readonly requestedMs: number;
  readonly controller: AbortController;
  /** True before a stop, which saves what the server has even without its cluster. */
  readonly isLast: boolean;
}

interface SavesParts {
  readonly volume: Volume;
  readonly translation: Translation;
  readonly server: Pick<RunningServer, 'version' | 'release' | 'redisHost'>;
  readonly clock: Clock;
  readonly logger: FailureLog;
  /** Present if the server has yet to load the files. It saves nothing until `loaded`. */
  readonly load?: LoadProgress | undefined;
  /** Returns false on a replica whose primary saves. Its files then change only on request. */
  readonly isAutomatic?: () => boolean;
  /** Stops the process. */
  readonly onShutdown: (mode: SaveAtStop) => void;
}

const isInBackground = ({ kind }: Run): boolean => kind === 'rule' || kind === 'bgsave';
const isRewrite = ({ kind }: Run): boolean => kind === 'rewrite';

/** What INFO reports about the saves of snapshots, or about the rewrites. */
class Outcomes {
  count = 0;
  consecutiveFailures = 0;
  /** The duration of the last one in the background. */
  seconds = -1;

  get status(): 'ok' | 'err' {
    return this.consecutiveFailures === 0 ? 'ok' : 'err';
  }

  end(isSaved: boolean): void {
    this.consecutiveFailures = isSaved ? 0 : this.consecutiveFailures + 1;
  }
}

export class Saves implements Snapshots {
  readonly parameters: Fields;
  lastSaveS: number;
  readonly #parts: SavesParts;
  /** The save that is running, and those that wait for it. */
  readonly #runs = new Map<Run, Promise<SavedFiles>>();
  #rules: readonly SaveRule[];
  #timer: Timer;
  /** The version of the store that the files have, or null. */
  #savedVersion: number | null;
  #savedMs: number;
  #rulesResumeMs = 0;
  readonly #snapshots = new Outcomes();
  readonly #rewrites = new Outcomes();
  #isAppendOnly: boolean;
  #isStopping = false;
  #load: LoadProgress | undefined;
  /** The time of the next attempt to guard the files. */
  #guardAtMs = 0;
  /** The host's count of writes at the last write-back of this run, or null. */
  #writesAtWriteBack: number | null = null;
  /** Likewise at the stop, if the files had all of those writes. */
  #writesAtLastSave: number | null = null;

  constructor(parts: SavesParts) {
    const { volume, translation, clock } = parts;
    this.#parts = parts;
    this.#load = parts.load;
    this.parameters = {
      dir: encodeUtf8(realpathSync(volume.directory)),
      dbfilename: encodeUtf8(translation.files.snapshot),
      appendfilename: encodeUtf8(translation.files.appendFile),
      appenddirname: encodeUtf8(translation.files.appendDirectory),
    };
    this.#rules = translation.saveRules;
    this.#isAppendOnly = translation.files.isAppendOnly;
    this.#noteSettings();
    if (this.#isAppendOnly) this.#warnOfAppendOnly();
    this.#savedVersion = volume.record.version;
    this.#savedMs = clock.monotonicMs();
    this.lastSaveS = Math.floor(clock.wallMs() / 1_000);
    this.#timer = clock.setTimer(CHECK_EVERY_MS, this.#checkRules);
    this.guard();
  }

  get rules(): readonly SaveRule[] {
    return this.#rules;
  }

  set rules(rules: readonly SaveRule[]) {
    this.#rules = rules;
    this.#noteSettings();
  }

  get isAppendOnly(): boolean {
    return this.#isAppendOnly;
  }

  set isAppendOnly(isOn: boolean) {
    const isNew = isOn && !this.#isAppendOnly;
    if (isNew) this.rewrite();
    this.#isAppendOnly = isOn;
    this.#noteSettings();
    if (isNew) this.#warnOfAppendOnly();
  }

  get isLoading(): boolean {
    return this.#load !== undefined;
  }

  /** Call this when the volume has recorded the load. */
  loaded(): void {
    const { volume, clock } = this.#parts;
    this.#load = undefined;
    this.#savedVersion = volume.record.version;
    this.#savedMs = clock.monotonicMs();
    this.guard();
  }

  /** Keeps Redis from starting on the files, if the server has data and Redis would persist it. A failure stops no writes. */
  guard(): void {
    const { volume, translation, server, clock, logger } = this.#parts;
    const { files, saveRules, replication } = translation;
    if (this.isLoading || !['alone', 'member'].includes(volume.member.stage)) return;
    if (replication.primary !== null && !supports(server.release, 'guardedReplicas')) return;
    try {
      if (saveRules.length > 0 || files.isAppendOnly) placeGuard(volume, files);
      this.#guardAtMs = Infinity;
      logger.succeeded('redis-guard');
    } catch (error) {
      this.#guardAtMs = clock.monotonicMs() + GUARD_RETRY_MS;
      logger.failed('redis-guard', 'Redis can start on outdated files', { error: messageOf(error) });
    }
  }

  /** Call this when the server has stopped. It lets Redis start again if its files are current. */
  stopped(): void {
    const { volume, translation, logger } = this.#parts;
    try {
      if (this.#canRedisStart()) removeGuard(volume.directory, translation.files, volume);
    } catch (error) {
      logger.warn({}, `Redis will refuse to start, because its files cannot be changed: ${messageOf(error)}`);
    }
  }

  #canRedisStart(): boolean {
    const { volume, translation, server } = this.#parts;
    const { files } = translation;
    if (this.isLoading || volume.isMoved) return false;
    // With `appendonly yes`, Redis ignores a snapshot.
    const isRead = (name: string): boolean => files.isAppendOnly !== (name === files.snapshot);
    if (server.version !== 0 && !entriesIn(volume.directory, files).some(isRead)) return false;
    // The other members can acknowledge writes after this one has stopped. Only a write-back shows that the operator has ended those.
    if (volume.member.stage !== 'alone') return this.#isWrittenBack;
    return this.#writesAtLastSave === this.#host.writes() || volume.record.version === server.version;
  }

  /** Whether this run has had a write-back, and no client has written since. */
  get #isWrittenBack(): boolean {
    return this.#writesAtWriteBack === this.#host.writes();
  }

  get isBusy(): boolean {
    return [...this.#runs.keys()].some(({ kind }) => kind === 'bgsave');
  }

  get info(): Fields {
    const [run, rewrite] = [isInBackground, isRewrite].map((is) => [...this.#runs.keys()].find(is));
    return {
      ...this.#load?.info,
      rdb_changes_since_last_save: this.#changes,
      rdb_bgsave_in_progress: Number(run !== undefined),
      rdb_last_bgsave_status: this.#snapshots.status,
      rdb_last_bgsave_time_sec: this.#snapshots.seconds,
      rdb_current_bgsave_time_sec: run === undefined ? -1 : this.#secondsOf(run),
      rdb_saves: this.#snapshots.count,
      aof_enabled: Number(this.#isAppendOnly),
      aof_rewrite_in_progress: Number(rewrite !== undefined),
      aof_last_bgrewrite_status: this.#rewrites.status,
      aof_last_rewrite_time_sec: this.#rewrites.seconds,
      aof_current_rewrite_time_sec: rewrite === undefined ? -1 : this.#secondsOf(rewrite),
      aof_rewrites: this.#rewrites.count,
      aof_rewrites_consecutive_failures: this.#rewrites.consecutiveFailures,
    };
  }

  save(kind: Kind): Promise<string> {
    return this.#request(kind).then(() => '', messageOf);
  }

  rewrite(): boolean {
    if ([...this.#runs.keys()].some(isRewrite)) return false;
    void this.save('rewrite');
    return true;
  }

  cancel(): boolean {
    return this.#abort(isInBackground);
  }

  writeBack(request: WriteBackRequest): Promise<SavedFiles> {
    if (this.isLoading) return Promise.reject(new KvraftError('RESTORING', LOADING, { retryable: true }));
    return this.#request('save', { request });
  }

  async shutDown(clientId: number, mode: SaveAtStop, isForced: boolean): Promise<boolean> {
    const isSaved = await this.#saveLast(mode, clientId);
    if (isSaved || isForced) {
      this.stop();
      this.#parts.onShutdown(mode);
    } else if (!this.#isStopping) this.#host.admitClients();
    return this.#isStopping;
  }

  /** Precedes a stop by a signal. Every write is in kvraft's own files, so a failed save does not prevent that. */
  async leave(mode: SaveAtStop): Promise<void> {
    if (this.#isStopping) return;
    this.stop();
    await this.#saveLast(mode);
  }

  /** Ends the saves by rule. */
  stop(): void {
    this.#isStopping = true;
    this.#timer.cancel();
  }

  get #host(): RedisHost {
    return this.#parts.server.redisHost();
  }

  get #appliedRules(): readonly SaveRule[] {
    if (this.#parts.isAutomatic?.() === false) return [];
    return this.#rules.length === 0 && this.#isAppendOnly ? APPEND_ONLY_RULES : this.#rules;
  }

  get #changes(): number {
    if (this.isLoading) return 0;
    const { version } = this.#parts.server;
    return this.#savedVersion === null ? Math.max(1, version) : version - this.#savedVersion;
  }

  #noteSettings(): void {
    if (this.#appliedRules.length === 0) this.#parts.logger.forget('redis-dump');
  }

  /** Redis would keep this file current, so a backup job may copy it without sending a command. */
  #warnOfAppendOnly(): void {
    this.#parts.logger.warn(
      {},
      'appendonly: every write is on disk, but only saves and BGREWRITEAOF update the append-only file: let a backup job send SAVE, and copy the snapshot',
    );
  }

  #outcomesOf(run: Run): Outcomes {
    return isRewrite(run) ? this.#rewrites : this.#snapshots;
  }

  /** Returns false if the save has failed. No client gets a reply to a write that the files lack. */
  async #saveLast(mode: SaveAtStop, clientId?: number): Promise<boolean> {
    const { volume, translation, logger } = this.#parts;
    await this.#host.drainClients(clientId);
    this.#abort(({ kind }) => kind !== 'stop');
    await Promise.allSettled(this.#runs.values());
    if (this.isLoading || mode === 'nosave' || (mode === 'default' && this.#appliedRules.length === 0))
      return true;
    // When all containers stop, the others are usually gone before the primary.
    if (!(await this.#catchUp()) && !this.#isWrittenBack) logger.warn({}, UNCONFIRMED);
    const exists = entriesIn(volume.directory, translation.files).includes(translation.files.snapshot);
    // Beside an append-only file, Redis's own snapshot can be of any age.
    const isOld = !exists || (this.#isAppendOnly && this.#rules.length > 0 && !volume.record.isWriteBack);
    // A write of another protocol can still be in flight, because only Redis's connections have been drained.
    const writes = this.#host.writes();
    const isComplete =
      (mode === 'default' && this.#changes === 0 && !isOld) ||
      (await this.#request(mode === 'save' ? 'save' : 'stop', { isLast: true }).then(
        () => true,
        () => false,
      ));
    this.#writesAtLastSave = isComplete ? writes : null;
    return isComplete;
  }

  /** Whether a dump depends on other servers, which can be gone for good. */
  get #isMember(): boolean {
    return this.#parts.volume.member.stage === 'member';
  }

  async #catchUp(): Promise<boolean> {
    return !this.#isMember || this.#host.catchUp(CATCH_UP_MS_MAX);
  }

  readonly #checkRules = (): void => {
    const { clock } = this.#parts;
    const nowMs = clock.monotonicMs();
    if (nowMs >= this.#guardAtMs) this.guard();
    const isDue = this.#appliedRules.some(
      ({ seconds, changes }) => this.#changes >= changes && nowMs - this.#savedMs >= 1_000 * seconds,
    );
    if (isDue && !this.isLoading && this.#runs.size === 0 && nowMs >= this.#rulesResumeMs)
      void this.save('rule');
    this.#timer = clock.setTimer(CHECK_EVERY_MS, this.#checkRules);
  };

  /** Returns false if no save matches. */
  #abort(matches: (run: Run) => boolean): boolean {
    const runs = [...this.#runs.keys()].filter(matches);
    for (const { controller } of runs) controller.abort();
    return runs.length > 0;
  }

  readonly #inTurn = oneAtATime((run: Run, request?: WriteBackRequest) => this.#execute(run, request));

  #request(
    kind: Kind,
    { request, isLast = false }: { request?: WriteBackRequest; isLast?: boolean } = {},
  ): Promise<SavedFiles> {
    // A save by rule can lack writes that this one must have.
    this.#abort((run) => run.kind === 'rule');
    const run = {
      kind,
      isLast,
      requestedMs: this.#parts.clock.monotonicMs(),
      controller: new AbortController(),
    };
    const saved = this.#inTurn(run, request);
    this.#runs.set(run, saved);
    this.#outcomesOf(run).count++;
    return saved;
  }

  async #execute(run: Run, request: WriteBackRequest | undefined): Promise<SavedFiles> {
    const { volume, translation, clock, logger } = this.#parts;
    const { files, rdb } = translation;
    const { signal } = run.controller;
    let openedMs: number | undefined;
    let breakMsMin = 0;
    try {
      signal.throwIfAborted();
      if (['waiting', 'joining'].includes(volume.member.stage))
        throw new KvraftError('INVALID_CONFIG', 'this server does not have the data of its cluster yet');
      if (!run.isLast && !(await this.#catchUp())) throw new KvraftError('INVALID_CONFIG', NO_QUORUM);
      const writes = this.#host.writes();
      const { version, summary, warnings } = await saveFiles(volume, {
        host: this.#host,
        openDump: async (format) => {
          const dump = await this.#host.openDump(format, this.#isMember);
          openedMs = clock.monotonicMs();
          return dump;
        },
        policy: SAVE_POLICIES[run.kind],
        signal,
        names: {
          ...files,
          isAppendOnly: this.#isAppendOnly || isRewrite(run) || request?.isAppendOnly === true,
        },
        choices: request?.choices ?? [],
        rdbVersion: request?.rdbVersion ?? rdb.rdbVersion,
        rdbListpacks: request?.rdbListpacks ?? rdb.rdbListpacks,
        originVersion: request?.originVersion,
      });
      this.guard();
      if (request !== undefined) this.#writesAtWriteBack = writes;
      this.#savedVersion = version;
      this.#savedMs = clock.monotonicMs();
      // A script that waits for its BGSAVE must not take an earlier save for it.
      if (run.kind === 'bgsave' || !this.isBusy) this.lastSaveS = Math.floor(clock.wallMs() / 1_000);
      this.#outcomesOf(run).end(true);
      logger.succeeded('redis-dump');
      logger.info({}, summary);
      for (const warning of warnings) logger.warn({}, warning);
      return { summary, warnings };
    } catch (error) {
      breakMsMin = Math.min(RETRY_MS.max, RETRY_MS.first * 2 ** this.#outcomesOf(run).consecutiveFailures);
      if (signal.aborted) throw new KvraftError('ABORTED', 'the save was cancelled');
      this.#outcomesOf(run).end(false);
      logger.failed('redis-dump', 'the snapshot was not saved', { error: messageOf(error) });
      const code = error instanceof KvraftError ? error.code : 'INVALID_CONFIG';
      throw new KvraftError(code, `the snapshot was not saved: ${messageOf(error)}`, { cause: error });
    } finally {
      const nowMs = clock.monotonicMs();
      this.#runs.delete(run);
      this.#rulesResumeMs = nowMs + Math.max(breakMsMin, BREAK_FACTOR * (nowMs - (openedMs ?? nowMs)));
      if (isInBackground(run) || isRewrite(run)) this.#outcomesOf(run).seconds = this.#secondsOf(run);
    }
  }

  #secondsOf({ requestedMs }: Run): number {
    return Math.floor((this.#parts.clock.monotonicMs() - requestedMs) / 1_000);
  }
}
