import type { RedisRequest } from '../../../api/redis/request.ts';
import type { Command } from '../../../state/redis/command.ts';
import type { TrackedRequest, Tracker } from '../../service/redis/tracker.ts';
import type { KvService } from '../../service/kv-service.ts';
import type { ResultOrTask } from './redis-client.ts';

type Tracking = KvService['redis']['tracking'];

/** True if a blocking command waits when it finds nothing. XREAD and XREADGROUP do that only with BLOCK. */
export const waitsIfEmpty = ({ blocking }: Command, args: readonly string[]): boolean =>
  blocking?.type !== 'stream' || args.some((arg) => /^block$/i.test(arg));

/** A command or MULTI block that the state machine executes. */
export class DataRequest {
  request: RedisRequest;
  /** The approximate memory of the commands. */
  readonly bytes: number;
  /** True if its commands are all read-only. */
  readonly isRead: boolean;
  /** The row of a single command that may block, or null. */
  blocker: Command | null = null;
  /** True for a write that a read barrier can answer if it finds nothing (`Polls`). */
  isPoll = false;
  /** How the command ends if its attempt in flight finds nothing, because its wait has ended in the meantime. */
  unblockedBy: 'timeout' | 'error' | null = null;
  /** True if the client may cache what the request reads. */
  isCached = false;
  /** Work that must complete before the request is submitted. It calls back later, through the connection's guard. */
  prepare: ((done: () => void) => void) | null = null;
  /** Turns the state machine's encoded reply into the client's, if they differ. */
  finish: ((reply: string) => ResultOrTask) | null = null;
  /** Present while a request of a tracking client is in flight. */
  #tracked: TrackedRequest | null = null;

  constructor(request: RedisRequest, bytes: number, isRead: boolean) {
    this.request = request;
    this.bytes = bytes;
    this.isRead = isRead;
  }

  get mayBlock(): boolean {
    return this.blocker !== null;
  }

  /** True if later commands must not be parsed before this one has completed. */
  get endsGroup(): boolean {
    return this.mayBlock || this.prepare !== null || this.finish !== null;
  }

  get wouldWait(): boolean {
    return this.blocker !== null && waitsIfEmpty(this.blocker, this.request.commands[0] ?? []);
  }

  /**
   * True unless a read barrier can always answer the request. The log also decides where the `$` of a waiting XREAD is, because an XADD
   * that arrives later could overtake a barrier, and the reader would then miss its entry.
   */
  get needsLog(): boolean {
    return !this.isRead || (this.wouldWait && this.request.commands[0]?.includes('$') === true);
  }

  /** Tags the request of a tracking client, so that the invalidations that follow its execution also follow its reply. */
  track(tracking: Tracking, tracker: Tracker): void {
    this.untrack(tracking);
    this.#tracked = tracking.submitting(tracker, this.isCached);
    this.request = { ...this.request, tag: this.#tracked.tag };
  }

  untrack(tracking: Tracking): void {
    if (this.#tracked === null) return;
    tracking.answered(this.#tracked);
    this.#tracked = null;
  }
}
