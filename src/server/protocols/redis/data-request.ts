import type { Timer } from '../../../base/clock.ts';
import type { RedisRequest } from '../../../api/redis/request.ts';
import type { Waiter } from '../../service/redis/waiters.ts';
import type { ResultOrTask } from './redis-client.ts';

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
  finish: ((reply: string) => ResultOrTask) | null = null;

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
  get waitsFor(): Pick<Waiter, 'type' | 'needsKey' | 'group'> {
    const name = this.request.commands[0]?.[0]?.toLowerCase() ?? '';
    const type = name.startsWith('x') ? 'stream' : name.startsWith('bz') ? 'zset' : 'list';
    if (name !== 'xreadgroup') return { type, needsKey: false };
    const { database, commands } = this.request;
    return { type, needsKey: true, group: { database, name: groupOf(commands[0] ?? []) } };
  }
}

/** The group of a valid XREADGROUP. Its options can come in any order, and the last one counts. */
function groupOf(args: readonly string[]): string {
  let group = '';
  for (
    let at = 1, option = '';
    at < args.length && option !== 'streams';
    at += option === 'group' ? 3 : option === 'noack' ? 1 : 2
  ) {
    option = (args[at] as string).toLowerCase();
    if (option === 'group') group = args[at + 1] ?? '';
  }
  return group;
}
