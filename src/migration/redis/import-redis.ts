/** Chooses the kind of import, after refusing those that would destroy newer data. */
import { DATABASES_MAX } from '../../api/collections/commands.ts';
import { ALREADY_SWITCHED, type ImportStatus } from '../../api/redis/import.ts';
import type { Attempt } from '../../base/retry.ts';
import { redisOf } from '../../client/collections.ts';
import type { Client } from '../../client/index.ts';
import { invalid, messageOf } from '../../common/errors.ts';
import { DatabaseMap } from '../database-map.ts';
import { listLibraries } from '../libraries.ts';
import { check, type CheckReport } from './check.ts';
import { throughFailovers } from './failovers.ts';
import type { LiveEnds } from './follow/ends.ts';
import { follow } from './follow/follow.ts';
import { ImportHealth, REPORT_MS_MAX } from './follow/health.ts';
import { IgnoredWrites } from './follow/ignored-writes.ts';
import { waitingAccess } from './follow/waiting-access.ts';
import { requireAllKeys, requireReads, requireWrites } from './import-permissions.ts';
import { importStatus, ImportTarget } from './import-target.ts';
import { sideOf, type Side } from './key-reader.ts';
import { MasterCheck, NotMaster } from './master-check.ts';
import { awaitMaster, MasterUnreachable } from './master.ts';
import { importOnce } from './one-pass.ts';
import type { ImportOptions } from './options.ts';
import { EXPORT_CLIENT_NAME, type RedisConnection } from './redis-connection.ts';
import { RedisCopy } from './redis-copy.ts';
import {
  readInfo,
  refuseIfStale,
  refuseUnlessStandalone,
  usedDatabases,
  type RedisInfo,
} from './redis-info.ts';
import { Selection } from './selection.ts';
import { askIfAllowed, survey, type Survey } from './survey.ts';
import { isTransient } from './transient.ts';

export interface RedisImport extends Pick<LiveEnds, 'source' | 'selection' | 'switchover' | 'reporter'> {
  readonly client: Client;
}

/** Finds what would not carry over, and changes nothing. */
export async function checkImport(run: RedisImport): Promise<CheckReport> {
  const { side, info, findings } = await inspectSource(run, '--check');
  await requireReads(side, usedDatabases(info, run.selection.databases));
  return check(side, info, run.selection, findings, run.switchover.signal, run.reporter);
}

/** Resolves with true if kvraft has exactly the data of Redis. */
export async function importRedis(run: RedisImport, options: ImportOptions): Promise<boolean> {
  const [{ source, client, selection, reporter }, { signal }] = [run, run.switchover];
  const health = new ImportHealth(
    redisOf(client, new AbortController().signal, { timeout: REPORT_MS_MAX }).write,
  );
  const kvraft = options.follow
    ? waitingAccess(client, signal, options.timeout, reporter, health)
    : redisOf(client, signal);
  const { side, info, findings } = await inspectSource(run, options.follow ? '--follow' : null);
  const status = await importStatus(kvraft.send);
  refuseConflicts(status, selection.targets, options);
  await refuseLoop(source);
  const [used, translated] = [usedDatabases(info, selection.databases), selection.translating(kvraft)];
  refuseCollisions(info, selection);
  await requireReads(side, used);
  if (options.follow) await requireAllKeys(side, used, signal);
  // During a live import, kvraft checks the permissions when the next one takes over.
  if (status.following.length === 0 || !options.follow)
    await requireWrites(source.send, translated.write, used);
  for (const warning of findings.warnings) reporter.warn(warning);
  const master = new MasterCheck(source, reporter);
  // A replica can be all that this machine reaches. Only the switch of a live import insists on its master.
  const confirmSource = (): Promise<void> =>
    (options.follow ? master.confirm() : awaitMaster(source).then(() => master.confirm())).catch(
      (error: unknown) => {
        if (!(error instanceof MasterUnreachable)) throw error;
        reporter.warn(messageOf(error));
      },
    );
  await confirmSource();
  if (!options.follow) {
    const pass = async ({ failures }: Attempt): Promise<boolean> => {
      if (failures > 0) source.relocate();
      // After a failover, the clock is that of another machine.
      const from = failures === 0 ? side : await sideOf(source);
      const copy = new RedisCopy(from, await sideOf(translated), signal, selection.map);
      return importOnce(source.send, kvraft, copy, selection, options, confirmSource, reporter);
    };
    const isExplained = (error: unknown): boolean => isTransient(error) || error instanceof NotMaster;
    return throughFailovers(pass, { connection: source, signal, reporter, isExplained });
  }
  await follow(
    { ...run, side, master, health, ignored: new IgnoredWrites(options.ignoreWrites) },
    kvraft,
    status,
    options,
  );
  return true;
}

function refuseCollisions({ databases }: RedisInfo, selection: Selection): void {
  const { map } = selection;
  for (const { database } of databases) {
    const other = map.sourceOf(map.targetOf(database));
    if (selection.wants(database) && other !== database)
      throw invalid(
        `databases ${other} and ${database} of Redis cannot both go to database ${database}: map database ${database} too, or leave it out with --db`,
      );
  }
}

/** `flag` is the option that requires the source to be a real Redis, if any. */
async function inspectSource(
  { source, client, selection, switchover: { signal } }: RedisImport,
  flag: string | null,
): Promise<{ side: Side; info: RedisInfo; findings: Survey }> {
  const info = await readInfo(source.send);
  refuseUnlessStandalone(info);
  refuseIfStale(info);
  // It may be this cluster, which would become read-only, or would always pass the check.
  if (flag !== null && info.fields.has('kvraft_version'))
    throw invalid(`the URL names a kvraft server, but ${flag} needs Redis`);
  const side = await sideOf(source);
  selection.includesLibraries = (await listLibraries(redisOf(client, signal).send)) !== null;
  return {
    side,
    info,
    findings: await survey(source, info, await client.access.list({ signal }), selection),
  };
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
      throw invalid('a live import is incomplete: resume it with --follow, or end it with --detach');
  } else if (includesAny(switched) && !options.startOver) throw invalid(ALREADY_SWITCHED);
}

async function refuseLoop({ send }: RedisConnection): Promise<void> {
  const clients = (await askIfAllowed(send, 'CLIENT', 'LIST')) as string | null;
  if (clients?.includes(` name=${EXPORT_CLIENT_NAME} `))
    throw invalid('kvraft export redis is writing to this Redis: stop it first');
}

/** Ends an incomplete live import. Resolves with true if the copy is a state that Redis once had. */
export async function detachImport(client: Client): Promise<boolean> {
  const kvraft = redisOf(client, new AbortController().signal);
  const { following } = await importStatus(kvraft.send);
  if (following.length === 0) throw invalid('no import is following Redis');
  const target = new ImportTarget(kvraft, new Selection(following, new DatabaseMap(), DATABASES_MAX));
  await target.begin();
  await target.end();
  return target.checkpoint?.isWhole === true;
}
