/**
 * When the import must not be attached as a replica. It never acknowledges a write, so Redis would wait for it until
 * `shutdown-timeout` before it saves. And `min-replicas-to-write` counts every replica that is connected.
 */
import { call } from '../../../api/collections/commands.ts';
import { KvraftError } from '../../../common/errors.ts';
import type { RedisConnection } from '../redis-connection.ts';
import { isReplica, parseInfo, replicasOf, type RedisInfo } from '../redis-info.ts';
import { readSetting } from '../survey.ts';
import { failedOver } from './checkpoint.ts';

/** An import acknowledges several times per second. With a larger lag, it may not be among the good replicas. */
const IMPORT_LAG_S_MAX = 2;

export class ReplicationForbidden extends Error {}

export interface Objection {
  readonly error: Error;
  /** The offset of the last write, if Redis accepts no more. */
  readonly lastOffset?: number;
}

/** Resolves with null if the import can be attached, and rejects if Redis does not answer. */
export async function objectionOf(source: RedisConnection): Promise<Objection | null> {
  if (source.isReplaced()) return { error: failedOver() };
  // Redis 6 returns one section for each INFO.
  const sections = await call(source.send, 0, ['INFO', 'server'], ['INFO', 'replication']);
  const info = parseInfo((sections as string[]).join(''));
  if (info.fields.has('shutdown_in_milliseconds'))
    return {
      error: new KvraftError('UNREACHABLE', 'Redis is shutting down'),
      lastOffset: Number(info.fields.get('master_repl_offset')),
    };
  const error = await quorumObjection(source, info);
  return error && { error };
}

/** The import matters only if Redis lacks exactly one replica. Redis then refuses writes, so a detached import misses none. */
async function quorumObjection({ send }: RedisConnection, info: RedisInfo): Promise<Error | null> {
  const good = info.fields.get('min_slaves_good_slaves');
  if (good === undefined || isReplica(info)) return null;
  const required = await readSetting(send, 'min-replicas-to-write');
  if (required === null)
    return new ReplicationForbidden(
      'it has min-replicas-to-write, and the user lacks CONFIG GET to read that',
    );
  const imports = replicasOf(info).filter(
    ({ port, isOnline, lagS }) => port <= 0 && isOnline && lagS <= IMPORT_LAG_S_MAX,
  );
  if (Number(good) - imports.length !== Number(required) - 1) return null;
  return new KvraftError(
    'UNREACHABLE',
    `Redis lacks a replica for min-replicas-to-write ${required}, and must not count the import instead`,
  );
}
