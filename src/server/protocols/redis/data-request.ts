import type { Timer } from '../../../base/clock.ts';
import { databasePrefix, type RedisRequest } from '../../../api/redis/request.ts';
import type { Blocking, Command } from '../../../state/redis/command.ts';
import type { TrackedRequest } from '../../service/redis/tracker.ts';
import type { Waiter } from '../../service/redis/waiters.ts';
import type { ResultOrTask } from './redis-client.ts';

/** A blocking command that has found nothing yet. It is the first step of its connection. */
export interface Wait extends Waiter {
  /** When the command arrived, on the monotonic clock. */
  readonly arrivedMs: number;
  readonly timer: Timer | null;
  /** True while the command is being executed again. */
  isRetrying: boolean;
  /** True if the last attempt was an early one (see `Waiter.retry`). */
  isEarly: boolean;
}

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
  /** Present while a request of a tracking client is in flight. */
  tracked: TrackedRequest | null = null;
  /** Work that must complete before the request is submitted. It calls back later, through the connection's guard. */
  prepare: ((done: () => void) => void) | null = null;
  /** Turns the state machine's encoded reply into the client's, if they differ. */
  finish: ((reply: string) => ResultOrTask) | null = null;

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

  /** True if the command waits when it finds nothing. XREAD and XREADGROUP do that only with BLOCK. */
  get wouldWait(): boolean {
    if (!this.mayBlock) return false;
    return (
      this.waitsFor.type !== 'stream' ||
      this.request.commands[0]?.some((arg) => /^block$/i.test(arg)) === true
    );
  }

  /**
   * True unless a read barrier can always answer the request. The log also decides where the `$` of a waiting XREAD is, because an XADD
   * that arrives later could overtake a barrier, and the reader would then miss its entry.
   */
  get needsLog(): boolean {
    return !this.isRead || (this.wouldWait && this.request.commands[0]?.includes('$') === true);
  }

  /** What a blocking command waits for. */
  get waitsFor(): Pick<Waiter, 'type' | 'needsKey' | 'group' | 'destination'> {
    const {
      database,
      commands: [args = []],
    } = this.request;
    const command = this.blocker as Command;
    const { type, groupOf } = command.blocking as Blocking;
    if (groupOf !== undefined) return { type, needsKey: true, group: { database, name: groupOf(args) } };
    if (command.keys.othersUse !== 'RW insert') return { type, needsKey: false };
    return { type, needsKey: false, destination: databasePrefix(database) + (args[2] as string) };
  }
}
