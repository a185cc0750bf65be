/** Reads INFO. Redis and Valkey have different names for some fields. */
import { call, type Send } from '../../api/collections/commands.ts';
import { invalid, KvraftError } from '../../common/errors.ts';

export interface DatabaseInfo {
  readonly database: number;
  readonly keys: number;
}

export interface RedisInfo {
  readonly fields: ReadonlyMap<string, string>;
  /** The databases that have keys. */
  readonly databases: readonly DatabaseInfo[];
}

export async function readInfo(send: Send, ...sections: readonly string[]): Promise<RedisInfo> {
  return parseInfo((await call(send, 0, ['INFO', ...sections]))[0] as string);
}

export function parseInfo(text: string): RedisInfo {
  const databases = text.matchAll(/^db(\d+):keys=(\d+)/gm);
  return {
    fields: new Map(
      Array.from(text.matchAll(/^([^#:\s]+):(.*)/gm), ([, name = '', value = '']) => [name, value]),
    ),
    databases: Array.from(databases, ([, database, keys]) => ({
      database: Number(database),
      keys: Number(keys),
    })),
  };
}

export function refuseUnlessStandalone({ fields }: RedisInfo): void {
  const mode = fields.get('redis_mode') ?? fields.get('server_mode');
  if (mode === 'sentinel')
    throw invalid(
      `the URL names a Sentinel: use redis+sentinel://<host>:<port>/${/^name=([^,]+)/.exec(fields.get('master0') ?? '')?.[1] ?? '<master name>'}`,
    );
  if (mode === 'cluster' || fields.get('cluster_enabled') === '1')
    throw invalid('the URL must name a standalone Redis, not a Redis Cluster node');
}

export function refuseIfStale(info: RedisInfo): void {
  const reason = whyStale(info);
  if (reason !== null) throw new KvraftError('UNREACHABLE', `${reason}, so its keys may be old or missing`);
}

/** False before Redis 7.4 and Valkey 9. Needs the section `stats`. */
export const canExpireFields = (fields: RedisInfo['fields']): boolean =>
  fields.has('expired_subkeys') || fields.has('expired_fields');

export const isReplica = ({ fields }: RedisInfo): boolean => fields.get('role') === 'slave';

interface ReplicaInfo {
  readonly host: string;
  /** Not positive for an import. */
  readonly port: number;
  readonly isOnline: boolean;
  readonly lagS: number;
}

export const replicasOf = ({ fields }: RedisInfo): ReplicaInfo[] =>
  [...fields].flatMap(([name, value]) => {
    if (!/^slave\d+$/.test(name)) return [];
    const [, host = '', port, state, lag] = /^ip=(.*),port=(-?\d+),state=(\w+).*,lag=(\d+)/.exec(value) ?? [];
    return { host, port: Number(port), isOnline: state === 'online', lagS: Number(lag) };
  });

export const keyCount = (info: RedisInfo, databases: readonly number[]): number =>
  info.databases.reduce((sum, { database, keys }) => sum + (databases.includes(database) ? keys : 0), 0);

/** Returns why the server's data may be old or incomplete, or null. */
function whyStale({ fields }: RedisInfo): string | null {
  if (fields.get('loading') === '1') return 'Redis is still loading its data';
  return fields.get('master_link_status') === 'down'
    ? 'this Redis is a replica that is not connected to its master'
    : null;
}

export const usedDatabases = (info: RedisInfo, databases: readonly number[]): number[] =>
  databases.filter((database) => keyCount(info, [database]) > 0);
