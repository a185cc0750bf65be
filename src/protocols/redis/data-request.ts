import type { RedisRequest } from '../../kv/redis/request.ts';
import type { Waiter } from '../../service/redis/waiters.ts';
import type { Answer } from './redis-client.ts';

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
