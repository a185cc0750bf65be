/** Counts and logs the requests that this server refuses because of a limit. Many client libraries hide such errors. */
import { decodeUtf8 } from '../../base/byte-strings.ts';
import { FailedLogins } from './access/failed-logins.ts';
import type { Clock } from '../../base/clock.ts';
import { KvraftError, type KvraftErrorOptions } from '../../common/errors.ts';
import { limits } from '../../common/limits.ts';
import type { Logger } from '../../base/logger.ts';
import { isKeyOp, type Op } from '../../api/ops.ts';
import type { OpResult, OpStatus } from '../../api/replies.ts';
import { SETTINGS, type SettingName } from '../../api/settings.ts';
import { describeOp, describeRedis } from '../../state/machine/describe.ts';
import { endpoint, type Caller } from './activity/executed.ts';
import { RefusedClients } from './activity/refused-clients.ts';

const SHORTEN = 'shorten the script or split the command, because all other requests wait for it';

/** What an operator can do about a limit, unless that is to raise a replicated setting. */
const REMEDIES = {
  redisRequestMemoryBytesMax:
    'request less at once, or give the smallest server more memory; an administrator may also have set this limit (kvraft settings list)',
  connectionBuffers: 'send smaller commands, let subscribers read faster, or give this server more memory',
  redisSubscriberBytesMax:
    'let the subscriber read faster, or raise the hard limit of client-output-buffer-limit pubsub, with CONFIG SET or in redis.conf',
  redisSubscriberSoftBytesMax:
    'let the subscriber read faster, or raise the soft limit of client-output-buffer-limit pubsub, with CONFIG SET or in redis.conf',
  redisWorkMsBase: `${SHORTEN}, or raise it with kvraft settings set redisWorkMsBase <value>`,
  redisWorkMsMax: `${SHORTEN}, or raise it with kvraft settings set redisWorkMsMax <value>`,
  valueBytesMax: 'raise it with kvraft settings set valueBytesMax <value>, up to 16 MiB',
  keyBytesMax:
    'use shorter keys; unless the client uses Redis or etcd, you can raise it with kvraft settings set keyBytesMax <value>',
  storageQuota:
    'delete keys (kvraft du shows the largest), or raise the quota with kvraft quota set, or maxmemory if that is the limit',
  diskSpace:
    'if writes still fail, delete keys (kvraft du shows the largest), add disk space, or clear any etcd alarm',
  requestChanges: 'change fewer elements or keys with each request, delete whole keys, or add disk space',
  rateQuota: 'raise the quota with kvraft quota set <prefix> --requests <number>',
  watches: 'spread watches and blocked commands over more connections and servers',
  subscriptions: 'subscribe to fewer channels and patterns, or give the servers more memory',
  requestSize: 'send smaller requests; no setting raises this limit',
  replySize: 'request less at once; no setting raises this limit',
} as const;

export type Limit = SettingName | keyof typeof REMEDIES;

const LIMITING_SETTINGS = Object.entries(SETTINGS).flatMap(([name, row]) => ('isLimit' in row ? [] : name));

const remedyFor = (limit: Limit): string =>
  limit in REMEDIES
    ? REMEDIES[limit as keyof typeof REMEDIES]
    : `raise it with kvraft settings set ${limit} <value>`;

const LIMIT_OF_STATUS: Readonly<Partial<Record<OpStatus, Limit>>> = {
  'quota-exceeded': 'storageQuota',
  'no-space': 'diskSpace',
  'too-large': 'valueBytesMax',
  'reply-too-large': 'replySize',
};

/** Each limit gets at most one log line in this time. */
const LOG_INTERVAL_MS = 10_000;
/** The status reports a refusal for as long as the alert in deploy/alerts.yaml does. */
const RECENT_MS = 600_000;

/** What is known about a refused request. The command and the key have one character per byte. */
export interface Refused {
  readonly command?: string | undefined;
  readonly key?: string | undefined;
}

/** A request that a protocol finds too large before it reaches the service. The protocol records it when it answers. */
export class Oversized extends KvraftError {
  readonly limit: Limit;
  readonly key: string | undefined;

  constructor(limit: Limit, message: string, key?: string, options?: KvraftErrorOptions) {
    super('TOO_LARGE', message, options);
    this.limit = limit;
    this.key = key;
  }
}

/** A limit because of which a server has refused requests. */
export interface RecentRefusal {
  /** As in the label of `kvraft_limit_refusals_total`. */
  readonly limit: string;
  /** The time since the last refusal. */
  readonly ageMs: number;
  readonly remedy: string;
}

/** The reasons for refusing a request other than limits, each with what an operator can do about it. */
const DENIALS = {
  permission: 'check the roles with kvraft user list and kvraft role list',
  authentication: "check the client's user name and password, token or certificate",
} as const;

export type Denial = keyof typeof DENIALS;

export class Refusals {
  readonly clients: RefusedClients;
  readonly logins: FailedLogins;
  readonly denials: Record<Denial, number> = { permission: 0, authentication: 0 };
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #counts = new Map(
    ([...LIMITING_SETTINGS, ...Object.keys(REMEDIES)] as Limit[]).map((limit) => [limit, 0]),
  );
  readonly #lastRefusedAtMs = new Map<Limit, number>();
  /** The time of each limit's last log line, and its count then. */
  readonly #logged = new Map<Limit, { readonly atMs: number; readonly count: number }>();

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock;
    this.#logger = logger;
    this.logins = new FailedLogins(clock, logger);
    this.clients = new RefusedClients(clock, RECENT_MS);
  }

  /** Includes the limits without a refusal, so that a monitoring system sees the first one as an increase. */
  get counts(): ReadonlyMap<Limit, number> {
    return this.#counts;
  }

  /** Has no keys or user names, because every user can read the status. */
  get recent(): RecentRefusal[] {
    const nowMs = this.#clock.monotonicMs();
    return [...this.#lastRefusedAtMs]
      .map(([limit, atMs]) => ({ limit, ageMs: Math.round(nowMs - atMs), remedy: remedyFor(limit) }))
      .filter(({ ageMs }) => ageMs < RECENT_MS);
  }

  /** Records a request that was refused because of who sent it. The audit log has the details. */
  recordDenial(reason: Denial, sender: Caller, { command, key }: Refused): void {
    this.denials[reason]++;
    this.clients.add(sender, reason, DENIALS[reason], command, key);
  }

  record(limit: Limit, sender: Caller, { command, key }: Refused = {}): void {
    const count = this.#count(limit, sender, command, key);
    const atMs = this.#clock.monotonicMs();
    const last = this.#logged.get(limit);
    if (last !== undefined && atMs - last.atMs < LOG_INTERVAL_MS) return;
    this.#logged.set(limit, { atMs, count });
    const user = sender.user || undefined;
    this.#logger.warn(
      { limit, command: shown(command), key: shown(key), user, refusals: count - (last?.count ?? 0) },
      `a request was refused because of the limit ${limit}: ${remedyFor(limit)}`,
    );
  }

  /** Records a Redis subscriber that was closed because it read too slowly. Each one is logged, because it has lost messages. */
  recordDroppedSubscriber(limit: Limit, subscriber: Caller, unreadBytes: number): void {
    const { peer, user, clientName } = subscriber;
    this.#count(limit, subscriber, 'subscribe');
    this.#logger.warn(
      {
        limit,
        address: endpoint(peer.address, peer.port),
        name: clientName || undefined,
        user: user || undefined,
        unreadBytes,
      },
      `a subscriber with unread messages was disconnected because of the limit ${limit}: ${remedyFor(limit)}`,
    );
  }

  /** Records the operations of a write that the state machine has refused. */
  recordResults(ops: readonly Op[], results: readonly OpResult[], sender: Caller): void {
    for (let at = 0; at < results.length; at++) {
      const { status, exceeded } = results[at] as OpResult;
      if (status === 'ok' && exceeded === undefined) continue;
      const op = ops[at];
      const limit = exceeded ?? LIMIT_OF_STATUS[status];
      if (limit === undefined || op === undefined) continue;
      // For these operations, `too-large` is about a number of users, leases or keys.
      const isAboutSize = status === 'too-large' && !isKeyOp(op);
      this.record(isAboutSize ? 'requestSize' : limit, sender, describeOp(op));
    }
  }

  /** Returns the limit's new count. */
  #count(limit: Limit, sender: Caller, command?: string, key?: string): number {
    this.clients.add(sender, limit, remedyFor(limit), command, key);
    const count = (this.#counts.get(limit) ?? 0) + 1;
    this.#counts.set(limit, count);
    this.#lastRefusedAtMs.set(limit, this.#clock.monotonicMs());
    return count;
  }
}

const shown = (bytes: string | undefined): string | undefined =>
  bytes && decodeUtf8(bytes.slice(0, limits.keyBytesMax));

/** The most arguments that a data command requires after its first key, as XCLAIM does. */
const MISSING_ARGUMENTS_MAX = 4;

/** Describes a command of which only the first arguments have been read. Empty ones stand in for the rest. */
export function describeRedisStart(database: number, start: readonly string[]): Refused {
  const args = [...start];
  for (let added = 1; ; added++) {
    args.push('');
    const refused = describeRedis({ database, commands: [args], resp: 2 });
    if (refused.key !== undefined || added === MISSING_ARGUMENTS_MAX) return refused;
  }
}
