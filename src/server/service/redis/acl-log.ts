import { copyText } from '../../../api/redis/encoding.ts';
import { limits } from '../../../common/limits.ts';
import { withoutSecret } from '../../../common/token.ts';

/** Equal denials within this time share an entry. */
const GROUPED_MS = 60_000;
const NAME_BYTES_MAX = 1_024;

export interface DeniedRequest {
  readonly reason: 'auth' | 'command' | 'key' | 'channel';
  readonly context: 'toplevel' | 'multi' | 'lua';
  readonly object: string;
  readonly user: string;
  /** The client's line in CLIENT LIST. */
  readonly client: string;
}

/** Times are Unix times. */
export interface LoggedDenial extends DeniedRequest {
  readonly id: number;
  readonly count: number;
  readonly firstMs: number;
  readonly lastMs: number;
}

const shortened = (name: string): string => copyText(name.slice(0, NAME_BYTES_MAX));

/** The latest denials on the Redis ports of one server, for ACL LOG. */
export class AclLog {
  readonly newestFirst: LoggedDenial[] = [];
  /** `acllog-max-len`. As in Redis, a lower value takes effect at the next denial. */
  lengthMax: number = limits.redisAclLogEntriesMax;
  #nextId = 0;

  add(request: DeniedRequest, nowMs: number): void {
    const denial = {
      ...request,
      object: shortened(request.object),
      user: shortened(withoutSecret(request.user)),
    };
    const entries = this.newestFirst;
    const at = entries.findIndex(
      (entry) =>
        nowMs - entry.lastMs <= GROUPED_MS &&
        (['reason', 'context', 'object', 'user'] as const).every((field) => entry[field] === denial[field]),
    );
    const [earlier] = at === -1 ? [] : entries.splice(at, 1);
    const { id, count, firstMs } = earlier ?? { id: this.#nextId++, count: 0, firstMs: nowMs };
    entries.unshift({ ...denial, id, count: count + 1, firstMs, lastMs: nowMs });
    entries.splice(this.lengthMax);
  }

  clear(): void {
    this.newestFirst.length = 0;
  }
}
