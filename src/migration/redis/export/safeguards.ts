/** The checks that run before an export changes Redis. They catch the mistakes that would destroy its data. */
import { randomUUID } from 'node:crypto';
import { pause } from '../../../base/retry.ts';
import { ReplyError } from '../../../api/collections/commands.ts';
import { LOAD_PREFIX } from '../../../api/export/own-keys.ts';
import { textOf } from '../../../base/byte-strings.ts';
import { counted } from '../../../base/counted.ts';
import type { Client } from '../../../client/index.ts';
import { invalid, KvraftError } from '../../../common/errors.ts';
import { recordValue } from '../../../state/format/records.ts';
import { prefixRange } from '../../../state/format/namespaces.ts';
import { readProbes, requireCommands, writeProbes } from '../command-permissions.ts';
import { importStatus } from '../import-target.ts';
import { sideOf, type Side } from '../key-reader.ts';
import { IMPORT_CLIENT_NAME } from '../redis-connection.ts';
import { keyCount, readInfo, refuseUnlessStandalone, type RedisInfo } from '../redis-info.ts';
import { hasWritesSince, type WriteCount } from '../write-count.ts';
import { missingFieldExpiry, Refusal, replacedCluster } from './failures.ts';
import { sendTo } from './full-copy.ts';
import type { Mirror } from './mirror.ts';
import type { RedisExportOptions } from './options.ts';
import type { Observation, Target } from './target.ts';

/** Redis must be without other writers for this long before the first write. */
const QUIET_MS = 1_000;
/** If Redis has this many times more keys than kvraft, the direction is probably wrong. */
const KEY_RATIO_MAX = 10;
const CLOCK_SKEW_MS_MAX = 2_000;
/** Followed by the address of Redis. The value is its `WriteCount` at the end of the last export. */
const NOTE_PREFIX = `${LOAD_PREFIX}export-redis/`;

/** Redis before the export. */
export interface Survey extends Observation, Pick<Side, 'clock'> {
  /** In the exported databases, without the checkpoint. */
  readonly keys: number;
  /** By `performance.now`. */
  readonly atMs: number;
}

/** Runs the checks that need no snapshot of kvraft. */
export async function surveyTarget(target: Target, { overwrite }: RedisExportOptions): Promise<Survey> {
  const info = await readInfo(target.send);
  refuseServer(info);
  const [clients] = await target.send(0, [['CLIENT', 'LIST']]);
  if (typeof clients === 'string' && clients.includes(` name=${IMPORT_CLIENT_NAME} `))
    throw invalid('kvraft import redis is still reading this Redis: stop it first');
  const seen = await target.observe();
  const keys = keyCount(info, target.databases) - (seen.stored === null ? 0 : 1);
  const resumes =
    seen.stored !== null && (target.awaitsCount || seen.stored.databases === target.databases.join());
  if (keys > 0 && !overwrite && !resumes)
    throw invalid(
      `Redis already has ${counted(keys, 'key')}: use --overwrite to replace its data with that of kvraft, or kvraft import redis to copy it to kvraft`,
    );
  return { ...seen, keys, clock: (await sideOf(target)).clock, atMs: performance.now() };
}

/** A copy deletes the old keys first, so it must not find out later that it cannot write the new ones. */
export async function requirePermissions(target: Target): Promise<void> {
  const key = randomUUID();
  const probes = [...writeProbes(key), ...readProbes(key)];
  const replies = await target.rehearse(probes);
  requireCommands(probes, replies, '+@all -@dangerous +info');
  if (replies.some((reply) => reply instanceof ReplyError && reply.message.startsWith('NOPERM')))
    throw invalid('the Redis user is not allowed to read and write all keys: give it the key pattern ~*');
}

async function requireDatabases(target: Target, mirror: Mirror): Promise<void> {
  for (const database of target.databases.filter((each) => mirror.keyCount([each]) > 0))
    await target.send(database, []).catch((error: unknown) => {
      if (!(error instanceof KvraftError && error.message.includes('DB index is out of range'))) throw error;
      throw invalid(
        `kvraft has keys in database ${database}, but Redis has no such database (DB index is out of range): raise its setting databases, or choose others with --db`,
      );
    });
}

function refuseServer(info: RedisInfo): void {
  if (info.fields.has('kvraft_version')) throw invalid('the URL names a kvraft server, but must name Redis');
  refuseUnlessStandalone(info);
  if (info.fields.get('role') === 'slave') throw invalid('the URL names a replica, but must name its master');
  const version = info.fields.get('redis_version') ?? '';
  if (version.localeCompare('6.2', 'en', { numeric: true }) < 0)
    throw invalid(`the export needs Redis 6.2 or later, but this is version ${version}`);
}

/** Runs the checks that compare the two sides. `surveyedMs` is the time of the first survey. */
export async function refuseMistakes(
  surveyedMs: number,
  target: Target,
  mirror: Mirror,
  options: RedisExportOptions,
): Promise<void> {
  await checkDatabases(mirror, target);
  // The applications can have fallen back to Redis while the export waited for kvraft.
  const survey = await surveyTarget(target, options);
  await requireDatabases(target, mirror);
  if (
    !target.canExpireFields &&
    target.databases.some((each) => mirror.machine.redis.expiringHashesIn(each) > 0)
  )
    throw missingFieldExpiry();
  if (!options.force) {
    refuseClockSkew(survey, mirror);
    refuseNewerData(survey, target, mirror);
    const keys = mirror.keyCount(target.databases);
    if (survey.keys > KEY_RATIO_MAX * keys)
      throw new Refusal(
        `Redis has ${counted(survey.keys, 'key')} and kvraft has only ${keys}: use --force to delete the others, or kvraft import redis to copy them to kvraft`,
      );
  }
  // The first transaction fails if a client has written to Redis since the first survey.
  await pause(surveyedMs + QUIET_MS - performance.now());
}

/** Call this whenever the mirror has advanced. */
export function checkDatabases(mirror: Mirror, target: Target): Promise<void> {
  target.adoptCount(mirror.machine.settings.redisDatabases);
  return refuseImport(mirror, target);
}

/** The data of an unfinished import is incomplete or old, and the two commands could copy each other's writes. */
async function refuseImport({ machine }: Mirror, { databases }: Target): Promise<void> {
  const { following } = await importStatus(sendTo(machine, Date.now()));
  if (following.some((database) => databases.includes(database)))
    throw new Refusal(
      'an import into these databases has not finished, so kvraft may lack keys: complete it, or keep using its source, which needs no export',
    );
}

function refuseClockSkew({ clock }: Survey, { clockAheadMs }: Mirror): void {
  const skewMs = Math.abs(clock.aheadMs - clockAheadMs);
  if (skewMs > CLOCK_SKEW_MS_MAX + clock.errorMs)
    throw new Refusal(
      `the clocks of Redis and kvraft differ by ${Math.round(skewMs / 1_000)} s, so keys would expire at the wrong time: correct them, or use --force`,
    );
}

/** Also for an empty Redis, whose queues may have been drained, and for a shared one, because the count does not say who wrote. */
function refuseNewerData({ stored, count }: Survey, target: Target, mirror: Mirror): void {
  if (stored !== null && stored.source !== mirror.position.source) throw replacedCluster();
  const isUsed =
    stored === null
      ? hasWritesSinceNote(mirror, target.address, count)
      : stored.state === 'abandoned' || hasWritesSince(stored, count);
  if (!isUsed) return;
  // A promoted replica has counted the writes of the export itself.
  const reason =
    stored !== null && stored.state !== 'abandoned' && stored.runId !== count.runId
      ? 'Redis has failed over or restarted since the last export, and clients may have written to it'
      : 'clients have written to Redis since the last export';
  throw new Refusal(`${reason}, so it may have newer data than kvraft: use --force to discard that`);
}

/** A note matches by the process or by the address, because a server can have several addresses, and can restart. */
function hasWritesSinceNote({ machine }: Mirror, address: string, now: WriteCount): boolean {
  const notes = Array.from(
    machine.records.visibleIn(prefixRange(NOTE_PREFIX), () => true),
    ([key, record]) => {
      const [runId = '', writes] = textOf(recordValue(record)).split(' ');
      return { key, runId, writes: Number(writes) };
    },
  ).filter(({ key, runId }) => runId === now.runId || key === NOTE_PREFIX + address);
  return notes.length > 0 && notes.every((note) => hasWritesSince(note, now));
}

/** Records the end of an export in kvraft, because nothing remains in Redis to distinguish it from a stale one. */
export async function noteExport(
  client: Client,
  { address, count }: Target,
  signal: AbortSignal,
): Promise<void> {
  await client.put(NOTE_PREFIX + address, `${count?.runId} ${count?.writes}`, { signal });
}
