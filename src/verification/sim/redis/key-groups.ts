/** The keys that simulated Redis clients share, and random commands on them. */
import type { Prng } from '../../../base/prng.ts';
import { isRead, RedisHistory } from './history.ts';
import { PREVIOUS } from './model.ts';
import type { Args } from './resp-client.ts';

export const groupKinds = ['list', 'zset', 'hash', 'set', 'stream'] as const;
export type GroupKind = (typeof groupKinds)[number];

/** Ends each element, field and member. Padding follows it on the wire, which keeps the model's states small. */
export const PADDED = ';';

/**
 * Commands as patterns. `a` and `b` are the group's keys; `k` is one of them and `o` the other. `v` is a new value, `m` a member,
 * `n` a small number, `s` a score and `t` a timeout. The words after `*` are repeated to fill pages.
 */
interface Patterns {
  readonly commands: readonly string[];
  /** Only for groups with large collections. */
  readonly bulk: readonly string[];
  readonly blocking: readonly string[];
  /** Scripts whose second command uses the reply of the first. */
  readonly chains: readonly string[];
  /** Reads all contents. */
  readonly audit: string;
  /** Serves a client that is blocked on `a`. */
  readonly feed?: string;
}

const PATTERNS: Readonly<Record<GroupKind, Patterns>> = {
  list: {
    // prettier-ignore
    commands: [
      'rpush a v', 'rpush k v v', 'lpush k v', 'lpop a', 'rpop k', 'lpop k n', 'lmove k o left right',
      'lmove k o right left', 'llen k', 'lrange k n 12', 'lrange k -3 -1',
    ],
    bulk: ['rpush k * v', 'lpush k * v', 'ltrim k n -20', 'rpop k 70', 'rename k o', 'del k'],
    blocking: ['blpop a t', 'brpop a b t', 'blmove a b left right t'],
    chains: [`lpop k, rpush o ${PREVIOUS} v`],
    audit: 'lrange a 0 -1, lrange b 0 -1',
    feed: 'rpush a v',
  },
  zset: {
    // prettier-ignore
    commands: [
      'zadd a s m', 'zadd k s m s m', 'zrem k m', 'zpopmin k n', 'zscore k m', 'zrank k m', 'zcard k',
      'zrange k n 12 withscores',
    ],
    bulk: ['zadd k * s m', 'zrem k * m', 'zpopmin k 70', 'rename k o', 'del k'],
    blocking: ['bzpopmin a t', 'bzpopmax a b t'],
    chains: [`zscore k m, zadd o ${PREVIOUS} m`],
    audit: 'zrange a 0 -1 withscores, zrange b 0 -1 withscores',
    feed: 'zadd a s m',
  },
  hash: {
    commands: ['hset a m v', 'hset a m v m v', 'hdel a m', 'hget a m', 'hlen a', 'incrby b n', 'get b'],
    bulk: ['hset a * m v', 'hdel a * m', 'hgetall a', 'del k'],
    blocking: [],
    chains: [`hget a m, hset a m ${PREVIOUS}`, `get b, hset a m ${PREVIOUS}`],
    audit: 'hgetall a, get b',
  },
  set: {
    commands: ['sadd k m', 'sadd k m m', 'srem k m', 'smove k o m', 'sismember k m', 'scard k'],
    bulk: ['sadd k * m', 'srem k * m', 'smembers k', 'rename k o', 'del k'],
    blocking: [],
    chains: [],
    audit: 'smembers a, smembers b',
  },
  stream: {
    // prettier-ignore
    commands: [
      'xadd a 1-* field v', 'xadd a 1-* field v', 'xlen a', 'xgroup create a group 0 mkstream',
      'xreadgroup group group reader count n streams a >',
    ],
    bulk: ['xrange a - +'],
    blocking: ['xreadgroup group group reader count n block 30 streams a >'],
    chains: [],
    audit: 'xrange a - +, xreadgroup group group reader count 1 streams a >',
  },
};

/** Two keys whose requests form one history. */
export class KeyGroup {
  readonly kind: GroupKind;
  readonly keys: readonly [string, string];
  readonly history = new RedisHistory();
  /** The number of clients that are blocked on the first key without a timeout. */
  waiters = 0;
  readonly #patterns: Patterns;
  readonly #prng: Prng;
  /** The number of elements in a bulk command; 0 if the collections stay small. */
  readonly #bulk: number;
  #values = 0;
  #needsFilling: boolean;

  constructor(kind: GroupKind, number: number, bulk: number, prng: Prng) {
    this.kind = kind;
    this.keys = [`${kind}${number}a`, `${kind}${number}b`];
    this.#patterns = PATTERNS[kind];
    this.#prng = prng;
    this.#bulk = bulk;
    this.#needsFilling = bulk > 0;
  }

  command(): Args {
    const { commands, bulk } = this.#patterns;
    const isBulk = this.#bulk > 0 && this.#prng.chance(0.12);
    const pattern = this.#needsFilling ? (bulk[0] as string) : this.#pick(isBulk ? bulk : commands);
    this.#needsFilling = false;
    return this.#expand(pattern)[0] as Args;
  }

  read(): Args {
    for (;;) {
      const commands = this.#expand(this.#pick(this.#patterns.commands));
      if (isRead({ form: 'command', commands })) return commands[0] as Args;
    }
  }

  /** The commands of a MULTI block or a script. */
  block(isScript: boolean): Args[] {
    const { chains } = this.#patterns;
    if (isScript && chains.length > 0 && this.#prng.chance(0.5)) return this.#expand(this.#pick(chains));
    return Array.from({ length: 1 + this.#prng.below(3) }, () => this.command());
  }

  /** A blocking command, or another one if the type has none. The timeout is in seconds, and 0 means none. */
  blocking(timeout: number): Args {
    const { blocking } = this.#patterns;
    return blocking.length === 0 ? this.command() : (this.#expand(this.#pick(blocking), timeout)[0] as Args);
  }

  get canBeFed(): boolean {
    return this.#patterns.feed !== undefined;
  }

  feed(): Args[] {
    return this.#expand(this.#patterns.feed as string);
  }

  audit(): Args[] {
    return this.#expand(this.#patterns.audit);
  }

  #pick(choices: readonly string[]): string {
    return choices[this.#prng.below(choices.length)] as string;
  }

  #expand(pattern: string, timeout = 0): Args[] {
    const prng = this.#prng;
    const [a, b] = this.keys;
    const [k, o] = prng.chance(0.5) ? [a, b] : [b, a];
    const words: Readonly<Record<string, () => string | number>> = {
      ...{ a: () => a, b: () => b, k: () => k, o: () => o, t: () => timeout },
      v: () => `v${++this.#values}${PADDED}`,
      m: () => `m${prng.below(6 + 4 * this.#bulk)}${PADDED}`,
      n: () => 1 + prng.below(4),
      s: () => prng.below(100),
    };
    return pattern.split(', ').map((command) => {
      const [head = '', repeated] = command.split(' * ');
      const text = repeated === undefined ? head : head + ` ${repeated}`.repeat(this.#bulk);
      return text.split(' ').map((word) => String(words[word]?.() ?? word));
    });
  }
}
