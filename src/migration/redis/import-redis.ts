/** Chooses the kind of import, after refusing those that would destroy newer data. */
import { ALREADY_SWITCHED, type ImportStatus } from '../../api/redis/import.ts';
import { redisOf } from '../../client/collections.ts';
import type { Client } from '../../client/index.ts';
import { KvraftError } from '../../common/errors.ts';
import { check, type CheckReport } from './check.ts';
import type { LiveEnds } from './follow/ends.ts';
import { follow } from './follow/follow.ts';
import { IgnoredWrites } from './follow/ignored-writes.ts';
import { waitingAccess } from './follow/waiting-access.ts';
import { importStatus, ImportTarget } from './import-target.ts';
import { sideOf, type Side } from './key-reader.ts';
import { importOnce } from './one-pass.ts';
import type { ImportOptions } from './options.ts';
import { EXPORT_CLIENT_NAME, type RedisConnection } from './redis-connection.ts';
import { RedisCopy } from './redis-copy.ts';
import {
  ALL_DATABASES,
  readInfo,
  refuseIfStale,
  refuseUnlessStandalone,
  type RedisInfo,
} from './redis-info.ts';
import { askIfAllowed, survey, type Survey } from './survey.ts';

const refusal = (message: string): KvraftError => new KvraftError('INVALID_ARGUMENT', message);

export interface RedisImport extends Pick<
  LiveEnds,
  'source' | 'connect' | 'chosen' | 'switchover' | 'reporter'
> {
  readonly client: Client;
}

/** Finds what would not carry over, and changes nothing. */
export async function checkImport(run: RedisImport): Promise<CheckReport> {
  const { side, info, findings } = await inspectSource(run, '--check');
  return check(side, info, run.chosen, findings, run.switchover.signal, run.reporter);
}

/** Resolves with true if kvraft has exactly the data of Redis. */
export async function importRedis(run: RedisImport, options: ImportOptions): Promise<boolean> {
  const [{ source, client, chosen, reporter }, { signal }] = [run, run.switchover];
  const kvraft = options.follow
    ? waitingAccess(client, signal, options.timeout, reporter)
    : redisOf(client, signal);
  const { side, findings } = await inspectSource(run, options.follow ? '--follow' : null);
  const status = await importStatus(kvraft.send);
  refuseConflicts(status, chosen ?? ALL_DATABASES, options);
  await refuseLoop(source);
  for (const warning of findings.warnings) reporter.warn(warning);
  if (!options.follow)
    return importOnce(
      source.send,
      new RedisCopy(side, await sideOf(kvraft), signal),
      chosen,
      options,
      reporter,
    );
  await follow({ ...run, side, ignored: new IgnoredWrites(options.ignoreWrites) }, kvraft, status, options);
  return true;
}

/** `flag` is the option that requires the source to be a real Redis, if any. */
async function inspectSource(
  { source, client, switchover: { signal } }: RedisImport,
  flag: string | null,
): Promise<{ side: Side; info: RedisInfo; findings: Survey }> {
  const info = await readInfo(source.send);
  refuseUnlessStandalone(info);
  refuseIfStale(info);
  // It may be this cluster, which would become read-only, or would always pass the check.
  if (flag !== null && info.fields.has('kvraft_version'))
    throw refusal(`the URL names a kvraft server, but ${flag} needs Redis`);
  const side = await sideOf(source);
  return { side, info, findings: await survey(source, info, await client.access.list({ signal })) };
}

function refuseConflicts(
  { following, switched }: ImportStatus,
  databases: readonly number[],
  options: ImportOptions,
): void {
  const includesAny = (others: readonly number[]): boolean =>
    others.some((database) => databases.includes(database));
  if (includesAny(following)) {
    if (!options.follow)
      throw refusal('a live import is incomplete: resume it with --follow, or end it with --detach');
  } else if (includesAny(switched) && !options.startOver) throw refusal(ALREADY_SWITCHED);
}

async function refuseLoop({ send }: RedisConnection): Promise<void> {
  const clients = (await askIfAllowed(send, 'CLIENT', 'LIST')) as string | null;
  if (clients?.includes(` name=${EXPORT_CLIENT_NAME} `))
    throw refusal('kvraft export redis is writing to this Redis: stop it first');
}

/** Ends an incomplete live import. Resolves with true if the copy is a state that Redis once had. */
export async function detachImport(client: Client): Promise<boolean> {
  const kvraft = redisOf(client, new AbortController().signal);
  const { following } = await importStatus(kvraft.send);
  if (following.length === 0) throw refusal('no import is following Redis');
  const target = await ImportTarget.begin(kvraft, following);
  await target.end();
  return target.checkpoint?.isWhole === true;
}
