/** Storage quotas. A user sees only those that `kvraft quota list` shows to the same user. */
import type { QuotaLimits } from '../../../api/access-change.ts';
import { DEFAULT_DATABASES, redisKeyOf } from '../../../api/collections/commands.ts';
import { REDIS_PREFIX } from '../../../api/redis/request.ts';
import { decodeUtf8 } from '../../../base/byte-strings.ts';
import { shellWord } from '../../../base/shell-word.ts';
import { bytesText } from '../../../common/input/parse-bytes.ts';
import type { KvStateMachine } from '../../../state/machine/machine.ts';
import { perCluster } from '../facts.ts';
import type { ReplicationFields } from '../member-status.ts';
import { all, type Fields, type Metrics, type Problems } from '../subsystem.ts';
import type { RedisFields } from './redis.ts';
import { ADD_SPACE, otherFiles, type SpaceFields } from './space.ts';

export interface QuotaFields {
  readonly nearlyUsedQuotas: readonly NearlyUsedQuota[];
  /** The size to which a lack of disk space has recently limited caches. Absent if it has not. */
  readonly cacheBytesOnDiskMax?: number;
  /** The quota of the cache that was last limited in that way. */
  readonly diskLimitedCaches?: readonly Cache[];
}

interface Cache {
  readonly prefix: string;
  readonly limits: QuotaLimits;
}

/** A limit of a storage quota that is more than 90% used by keys that it cannot evict. The prefix has one character per byte. */
interface NearlyUsedQuota {
  readonly prefix: string;
  readonly unit: 'keys' | 'bytes';
  readonly used: number;
  readonly limit: number;
  /** Present if the quota has an eviction policy. */
  readonly evicts?: true;
}

/** The threshold of the alert in deploy/alerts.yaml. */
const QUOTA_SHARE_MAX = 0.9;

/** The limit ends whenever eviction has made space, so the last one is reported for this long. */
const DISK_LIMIT_SHOWN_MS = 600_000;

const nearlyUsedQuotas = ({ quotas }: Pick<KvStateMachine, 'quotas'>): NearlyUsedQuota[] =>
  [...quotas].flatMap(({ prefix, limits, used, eviction }) =>
    (['keys', 'bytes'] as const).flatMap((unit) => {
      const limit = limits[unit] ?? Infinity;
      const kept = used[unit] - (eviction?.evictable[unit] ?? 0);
      return kept > QUOTA_SHARE_MAX * limit
        ? { prefix, unit, used: kept, limit, ...(eviction && { evicts: true as const }) }
        : [];
    }),
  );

/** The share of the size that the disks had space for, which is advised as the limit of a cache. */
const ADVISED_SHARE = 2 / 3;

/** The cache that has recently evicted keys for lack of disk space, unless its quota has since been changed to fit. */
export function diskLimitedCache(
  { eviction, quotas }: Pick<KvStateMachine, 'eviction' | 'quotas'>,
  logTimeMs: number,
): { readonly cache: Cache; readonly limitBytes: number } | undefined {
  const { lastForDisk: last } = eviction;
  if (last === null || logTimeMs - last.stampMs >= DISK_LIMIT_SHOWN_MS) return undefined;
  const { prefix, limitBytes } = last;
  const limits = quotas.find(prefix)?.limits;
  if (limits?.evict === undefined || (limits.bytes ?? Infinity) <= limitBytes) return undefined;
  return { cache: { prefix, limits }, limitBytes };
}

/** The command that changes only the byte limit of a cache. `quota set` drops the limits that it is not given. */
function lowerLimit(cache: Cache | undefined, bytes: number, databases = DEFAULT_DATABASES): string {
  const size = `--bytes ${bytesText(Math.floor(bytes)).replace(' ', '')}`;
  if (cache === undefined) return `quota set <prefix> ${size} --evict <policy>`;
  const { database, name = cache.prefix } = redisKeyOf(cache.prefix, databases) ?? {};
  const { keys, requests, evict } = cache.limits;
  const text = decodeUtf8(name);
  const word = /^-|[\p{C}`\ufffd]/u.test(text) ? '<prefix>' : shellWord(text);
  const options = Object.entries({ db: database, keys, requests, evict }).flatMap(([option, value]) =>
    value === undefined ? [] : `--${option} ${value}`,
  );
  return `quota set ${word} ${size} ${options.join(' ')}`;
}

export const fields: Fields<QuotaFields> = {
  nearlyUsedQuotas: {
    read: ({ machine }) => nearlyUsedQuotas(machine),
    othersSee: (quotas, permissions) => quotas.filter(({ prefix }) => permissions.mayReadSome(prefix)),
  },
  cacheBytesOnDiskMax: {
    read: ({ machine, service }) => diskLimitedCache(machine, service.logTimeMs)?.limitBytes,
    othersSee: all,
  },
  diskLimitedCaches: {
    read({ machine, service }) {
      const limited = diskLimitedCache(machine, service.logTimeMs);
      return limited && [limited.cache];
    },
    othersSee: (caches, permissions) => caches.filter(({ prefix }) => permissions.mayReadSome(prefix)),
  },
};

export const metrics: Metrics = (to, { machine }, principal) => {
  const quotas = [...machine.quotas]
    .filter(
      ({ prefix }) => principal !== null && (principal.enforcedPermissions?.mayReadSome(prefix) ?? true),
    )
    .map((quota) => ({ ...quota, of: decodeUtf8(quota.prefix) }));
  const limits = (what: 'keys' | 'bytes'): [string, number][] =>
    quotas.flatMap(({ of, limits }) => (limits[what] === undefined ? [] : [[of, limits[what]]]));
  const used = (what: 'keys' | 'bytes'): [string, number][] => quotas.map(({ of, used }) => [of, used[what]]);
  to.gauges('kvraft_quota_keys', 'Number of keys counted against a quota.', 'prefix', used('keys'));
  to.gauges('kvraft_quota_keys_max', 'Key limit of a quota.', 'prefix', limits('keys'));
  to.gauges('kvraft_quota_bytes', 'Bytes counted against a quota.', 'prefix', used('bytes'));
  to.gauges('kvraft_quota_bytes_max', 'Byte limit of a quota.', 'prefix', limits('bytes'));
  const evicting = quotas.flatMap(({ of, eviction }) =>
    eviction === undefined ? [] : [{ of, ...eviction }],
  );
  for (const what of ['keys', 'bytes'] as const)
    to.gauges(
      `kvraft_quota_evictable_${what}`,
      `The ${what} that a quota is allowed to evict.`,
      'prefix',
      evicting.map(({ of, evictable }) => [of, evictable[what]]),
    );
  to.counters(
    'kvraft_quota_evictions_total',
    'Keys that a quota has evicted.',
    evicting.map(({ of, evicted }) => [{ prefix: of }, evicted]),
  );
};

export const problems = {
  'quota-nearly-used': {
    severity: 'warning',
    rank: 380,
    meaning: 'Keys that cannot be evicted use more than 90% of a [storage quota](security.md#quotas).',
    find: (facts) =>
      (facts.newest?.nearlyUsedQuotas ?? []).map(({ prefix, unit, used, limit, evicts }) => {
        const { database, name = prefix } =
          redisKeyOf(prefix, facts.newest?.redisDatabases ?? DEFAULT_DATABASES) ?? {};
        const keys = name === '' ? 'all keys' : `the prefix ${JSON.stringify(decodeUtf8(name))}`;
        const [scope, db] =
          database === undefined
            ? [keys, '']
            : [`${keys} in Redis database ${database}`, ` --db ${database}`];
        const usage =
          unit === 'keys' ? `${used} of ${limit} keys` : `${bytesText(used)} of ${bytesText(limit)}`;
        const state = `${used < limit ? 'nearly ' : ''}used up: ${usage}`;
        if (prefix === REDIS_PREFIX && unit === 'bytes')
          return {
            servers: [],
            summary: `maxmemory, the storage quota for ${scope}, is ${state}`,
            nextStep: `${facts.command('du')} shows what uses it: delete keys, or raise maxmemory with CONFIG SET, and in redis.conf if the server has one; for a cache, set maxmemory-policy to allkeys-lru, which deletes keys instead of refusing writes`,
          };
        return {
          servers: [],
          summary: `the storage quota for ${scope} is ${state}`,
          nextStep: `${facts.command(`du${db}`)} shows what uses it: delete keys, or raise it with ${facts.command(`quota set${db} <prefix> --${unit} <limit>`)}, repeating its other limits${evicts ? '' : '; for a cache, add --evict, which deletes keys instead of refusing writes'}`,
        };
      }),
  },
  'cache-limited-by-disk': {
    severity: 'warning',
    rank: 345,
    meaning:
      'In the last ten minutes, a [cache](security.md#caches) has evicted keys because the disks were low on space.',
    find: perCluster(({ cacheBytesOnDiskMax: bytes, diskLimitedCaches }, { command, running, newest }) =>
      bytes === undefined
        ? null
        : {
            summary: `a cache has evicted keys before its quota was reached, because the disks had space for only about ${bytesText(bytes)} of it`,
            nextStep: `${ADD_SPACE}${otherFiles(running)}; or lower its limit with ${command(lowerLimit(diskLimitedCaches?.[0], ADVISED_SHARE * bytes, newest?.redisDatabases))}; ${command('du')} shows the servers' other data, and this warning ends ten minutes after the last such eviction`,
          },
    ),
  },
} satisfies Problems<RedisFields & ReplicationFields & QuotaFields & SpaceFields>;
