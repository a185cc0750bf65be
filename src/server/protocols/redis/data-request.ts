import type { Timer } from '../../../base/clock.ts';
import type { RedisRequest } from '../../../api/redis/request.ts';
import type { Waiter } from '../../service/redis/waiters.ts';
import type { Answer } from './redis-client.ts';

/** A blocking command that has found nothing yet. It is the first step of its connection. */
export interface Wait extends Waiter {
  readonly timer: Timer | null;
  readonly timeoutReply: string;
  /** True while the command is being executed again. */
  isRetrying: boolean;
  /** True if the last attempt was an early one (see `Waiter.retry`). */
  isEarly: boolean;
  /** The reply if that attempt finds nothing, because the wait has ended in the meantime. */
  lastReply: string | null;
}

/** A command or MULTI block that the state machine executes. */
export class DataRequest {
  request: RedisRequest;
  /** The approximate memory of the commands. */
  readonly bytes: number;
  /** True if a read barrier is enough to answer it. */
  readonly isRead: boolean;
  mayBlock = false;
  /** Turns the state machine's encoded reply into the client's, if they differ. */
  finish: ((reply: string) => Answer) | null = null;

  constructor(request: RedisRequest, bytes: number, isRead: boolean) {
    this.request = request;
    this.bytes = bytes;
    this.isRead = isRead;
  }

  /** True if later commands must not be parsed before this one has completed. */
  get endsGroup(): boolean {
    return this.mayBlock || this.finish !== null;
  }

  /** What a blocking command waits for. */
  get waitsFor(): Pick<Waiter, 'type' | 'needsKey'> {
    const name = this.request.commands[0]?.[0]?.toLowerCase() ?? '';
    const type = name.startsWith('x') ? 'stream' : name.startsWith('bz') ? 'zset' : 'list';
    return { type, needsKey: name === 'xreadgroup' };
  }
}
