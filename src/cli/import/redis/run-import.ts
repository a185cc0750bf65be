/** Chooses the kind of import, after refusing those that would destroy newer data. */
import type { Command } from 'commander';
import { ALREADY_SWITCHED, type ImportStatus } from '../../../api/redis/import.ts';
import { KvraftError } from '../../../common/errors.ts';
import type { Client } from '../../../client/index.ts';
import { redisOf } from '../../../client/collections.ts';
import { connectBy } from '../../client/one-shot-session.ts';
import { parseDatabase } from '../../client/redis-command.ts';
import { exitCodes } from '../../program/exit-codes.ts';
import { untilStopped } from '../../migration/until-stopped.ts';
import { check } from './check.ts';
import type { LiveEnds } from './follow/ends.ts';
import { follow } from './follow/follow.ts';
import { IgnoredWrites } from './follow/ignored-writes.ts';
import { Switchover } from './follow/switchover.ts';
import { waitingAccess } from './follow/waiting-access.ts';
import { importStatus, ImportTarget } from './import-target.ts';
import { sideOf } from './key-reader.ts';
import { importOnce } from './one-pass.ts';
import type { ImportOptions } from './options.ts';
import { EXPORT_CLIENT_NAME, RedisConnection } from './redis-connection.ts';
import { RedisCopy } from './redis-copy.ts';
import { ALL_DATABASES, readInfo, refuseIfStale, refuseUnlessStandalone } from './redis-info.ts';
import { askIfAllowed, survey } from './survey.ts';

const refusal = (message: string): KvraftError => new KvraftError('INVALID_ARGUMENT', message);

export async function runImport(
  url: string | undefined,
  options: ImportOptions,
  command: Command,
): Promise<void> {
  if (options.ignoreWrites !== undefined && !options.follow)
    throw refusal('--ignore-writes requires --follow');
  if (options.detach) return detach(command);
  if (url === undefined) throw refusal('the URL of Redis is missing, such as redis://host:6379');
  const connect = (): RedisConnection => new RedisConnection(url, options);
  const source = connect();
  await using client = await connectBy(command);
  const run = async (stop: AbortSignal): Promise<void> => {
    const switchover = new Switchover(stop);
    switchover.signal.addEventListener('abort', () => source.close());
    // The connections wrap the signal's reason in errors of their own.
    const isEqual = await importRedis({ source, connect, switchover }, client, options).finally(() =>
      switchover.signal.throwIfAborted(),
    );
    if (!isEqual) process.exitCode = exitCodes.failed;
  };
  await untilStopped({ run, close: () => source.close(), advice: 'run the import again', graceMs: Infinity });
}

async function importRedis(
  ends: Pick<LiveEnds, 'source' | 'connect' | 'switchover'>,
  client: Client,
  options: ImportOptions,
): Promise<boolean> {
  const [{ source }, { signal }] = [ends, ends.switchover];
  const kvraft = options.follow ? waitingAccess(client, signal, options.timeout) : redisOf(client, signal);
  const chosen = options.db ?? (source.database === null ? null : [parseDatabase(String(source.database))]);
  const info = await readInfo(source.send);
  refuseUnlessStandalone(info);
  refuseIfStale(info);
  // It may be this cluster, which would become read-only, or would always pass the check.
  if ((options.follow ?? options.check) && info.fields.has('kvraft_version'))
    throw refusal(`the URL names a kvraft server, but ${options.check ? '--check' : '--follow'} needs Redis`);
  const side = await sideOf(source);
  const findings = await survey(source, info, await client.access.list({ signal }));
  if (options.check) return check(side, info, chosen, findings, signal);
  const status = await importStatus(kvraft.send);
  refuseConflicts(status, chosen ?? ALL_DATABASES, options);
  await refuseLoop(source);
  for (const warning of findings.warnings) console.error(`warning: ${warning}`);
  if (!options.follow)
    return importOnce(source.send, new RedisCopy(side, await sideOf(kvraft), signal), chosen, options);
  await follow(
    { ...ends, side, chosen, ignored: new IgnoredWrites(options.ignoreWrites) },
    kvraft,
    status,
    options,
  );
  return true;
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

/** Sets a failing exit code unless the copy is a state that Redis once had. */
async function detach(command: Command): Promise<void> {
  await using client = await connectBy(command);
  const kvraft = redisOf(client, new AbortController().signal);
  const { following } = await importStatus(kvraft.send);
  if (following.length === 0) throw refusal('no import is following Redis');
  const target = await ImportTarget.begin(kvraft, following);
  await target.end();
  const isWhole = target.checkpoint?.isWhole === true;
  console.error(
    `detached: kvraft accepts writes again, and ${isWhole ? 'may lack the last writes of Redis' : 'its copy may be INCOMPLETE'}`,
  );
  if (!isWhole) process.exitCode = exitCodes.failed;
}
