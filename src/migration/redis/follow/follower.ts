/**
 * Keeps kvraft in step with Redis. A stream is silent both when nothing changes and when it is cut off, so each round reads the offset
 * of Redis and applies the stream exactly that far. Both sides must then have the same number of keys.
 */
import { pause } from '../../../base/retry.ts';
import { KvraftError, messageOf } from '../../../common/errors.ts';
import { counted } from '../../../base/counted.ts';
import { databaseSizes } from '../import-target.ts';
import { timeOn } from '../key-reader.ts';
import { awaitMaster } from '../master.ts';
import { keyCount, refuseIfStale, type RedisInfo } from '../redis-info.ts';
import { isTransient } from '../transient.ts';
import { Diverged, positionOf } from './checkpoint.ts';
import type { LiveEnds } from './ends.ts';
import type { Originals } from './inexact-keys.ts';
import { LiveVerification, requireNoDifference } from './live-verification.ts';
import { RETRY_MS, type ReplicationLink } from './replication-link.ts';
import { StreamApplier } from './stream-applier.ts';
import { QUIET_MS, stillWritten } from './switchover.ts';

const ROUND_MS = 100;
const POLL_MS = 5;
const REPORT_MS = 10_000;
/** The copy is in sync while its lag is below this. */
const LAG_MS_MAX = 2_000;
const LINK_INTERRUPTED = 'the replication link is interrupted';

export class Follower {
  readonly #ends: LiveEnds;
  readonly #link: ReplicationLink;
  readonly #applier: StreamApplier;
  readonly #startMs = performance.now();
  /** All writes that Redis had accepted by this time have been applied. */
  #confirmedMs = -Infinity;
  /** Why the last request for the offset of Redis failed or did not match the link, or null. */
  #sourceFault: string | null = null;

  constructor(ends: LiveEnds, link: ReplicationLink) {
    this.#ends = ends;
    this.#link = link;
    this.#applier = new StreamApplier(link, ends);
  }

  /** Resolves when the operator has asked for the switch, and kvraft has everything. */
  async run(): Promise<void> {
    const { source, health, switchover } = this.#ends;
    const timer = setInterval(() => this.#report(), REPORT_MS);
    try {
      using verification = new LiveVerification(this.#ends, this.#applier, () => this.#confirmedMs);
      while (!switchover.isRequested) {
        const fault = await this.#round();
        const isConfirmed = fault === null;
        health.set(source, fault);
        if (verification.isComplete() && isConfirmed && this.#isInSync) switchover.announce();
        await pause(isConfirmed ? ROUND_MS : RETRY_MS);
      }
      await this.#finish(verification);
      this.#report();
    } finally {
      clearInterval(timer);
    }
  }

  /** A round lasts as long as its backlog, and the link can fail and recover meanwhile. */
  get #fault(): string | null {
    return this.#sourceFault ?? this.#link.fault;
  }

  get #isInSync(): boolean {
    return this.#fault === null && performance.now() - this.#confirmedMs < LAG_MS_MAX;
  }

  get #hasInexactKeys(): boolean {
    return [...this.#applier.inexact].some(({ name }) => !this.#ends.ignored.hasKey(name));
  }

  async #finish(verification: LiveVerification): Promise<void> {
    await this.#confirm();
    const before = this.#applier.lastWrite;
    while (this.#hasInexactKeys && this.#applier.lastWrite === before) await this.#confirm();
    const differing = await verification.compareBusyKeys();
    await this.#ends.master.confirm();
    do {
      await pause(ROUND_MS);
      await this.#confirm();
      const { lastWrite } = this.#applier;
      if (lastWrite !== null && lastWrite !== before) throw stillWritten(lastWrite.text);
    } while (this.#confirmedMs - (before?.atMs ?? this.#startMs) < QUIET_MS);
    requireNoDifference(differing);
  }

  async #confirm(): Promise<void> {
    await awaitMaster(this.#ends.source);
    const fault = await this.#round();
    if (fault !== null)
      throw new KvraftError('UNREACHABLE', `cannot confirm that kvraft has the last writes: ${fault}`);
  }

  /** Resolves with null if kvraft has reached the offset of Redis, and otherwise with the reason. */
  async #round(): Promise<string | null> {
    const [link, applier, { side, switchover }] = [this.#link, this.#applier, this.#ends];
    switchover.signal.throwIfAborted();
    const [askedMs, sourceMs] = [performance.now(), timeOn(side)];
    const originals = await this.#readSource();
    if (originals !== null && (await this.#reach(originals.info))) {
      await applier.replaceInexact(originals);
      await this.#compareCounts(originals.info);
      [this.#confirmedMs, applier.sinceMs] = [askedMs, sourceMs];
      return null;
    }
    const fault = this.#fault ?? LINK_INTERRUPTED;
    // If Redis has failed for good, these are its last writes.
    const { failure, position } = link;
    await applier.apply(position.offset);
    if (failure !== null) throw failure;
    return fault;
  }

  async #readSource(): Promise<Originals | null> {
    const { source, master } = this.#ends;
    try {
      const originals = await this.#applier.inexact.read(source.send);
      refuseIfStale(originals.info);
      master.noteReplicas(originals.info);
      this.#sourceFault = null;
      return originals;
    } catch (error) {
      if (!isTransient(error)) throw error;
      this.#sourceFault = messageOf(error);
      source.reconnect();
      return null;
    }
  }

  /** Applies the stream up to the offset in `info`. Resolves with false if the link cannot deliver that. */
  async #reach(info: RedisInfo): Promise<boolean> {
    const [link, applier, { replicationId, offset }] = [this.#link, this.#applier, positionOf(info)];
    while (
      link.failure === null &&
      link.fault === null &&
      link.position.replicationId === replicationId &&
      applier.offset <= offset
    ) {
      await applier.apply(offset);
      if (applier.offset === offset) return true;
      await pause(POLL_MS, { signal: this.#ends.switchover.signal });
    }
    if (link.fault === null) this.#sourceFault = LINK_INTERRUPTED;
    // After a failover, the address may lead to another server.
    this.#ends.source.reconnect();
    return false;
  }

  async #compareCounts(info: RedisInfo): Promise<void> {
    const { send, databases } = this.#ends.target;
    const sizes = await databaseSizes(send, databases);
    for (const [at, database] of databases.entries()) {
      const keys = keyCount(info, [database]);
      if (keys !== sizes[at])
        throw new Diverged(
          `database ${database} has ${counted(keys, 'key')} in Redis, but ${sizes[at]} in kvraft`,
        );
    }
  }

  #report(): void {
    const { count, lastWrite, offset } = this.#applier;
    const secondsSince = (ms: number): string =>
      ((performance.now() - Math.max(ms, this.#startMs)) / 1_000).toFixed(1);
    const activity =
      lastWrite === null
        ? 'no write in Redis yet'
        : `last write in Redis ${secondsSince(lastWrite.atMs)} s ago`;
    const reason = this.#fault ?? `${counted(this.#link.position.offset - offset, 'byte')} left to apply`;
    const lag = secondsSince(this.#confirmedMs);
    this.#ends.reporter.notice(
      `${counted(count, 'change')} copied, ${this.#isInSync ? `lag ${lag} s, ${activity}` : `NOT in sync with Redis for ${lag} s: ${reason}`}`,
    );
  }
}
