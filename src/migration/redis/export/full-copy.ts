/** Makes Redis equal to one state of kvraft, and verifies that. */
import { asText } from '../../../base/byte-strings.ts';
import {
  call,
  parseAnswer,
  ReplyError,
  type RedisReply,
  type Send,
} from '../../../api/collections/commands.ts';
import { pairsOf } from '../../../api/collections/read.ts';
import { databasePrefix, NO_ORIGIN } from '../../../api/redis/request.ts';
import { counted } from '../../../base/counted.ts';
import type { Reporter } from '../../../common/reporter.ts';
import type { KvStateMachine } from '../../../state/machine/machine.ts';
import { listLibraries, loadLibraries } from '../../libraries.ts';
import { scanKeys, sideOf, type Side } from '../key-reader.ts';
import { inDatabases, RedisCopy, type OnKeys } from '../redis-copy.ts';
import { readInfo, usedDatabases } from '../redis-info.ts';
import { expiryOf } from './changes/change-tracker.ts';
import { ComparisonNeeded, isTargetFull } from './failures.ts';
import type { Mirror } from './mirror.ts';
import { replyLikeRedis6 } from './redis-6.ts';
import type { Target } from './target.ts';

/** Runs read-only commands on a local state machine. A lease counts as a TTL, so that its keys also end without kvraft. */
export function sendTo(machine: KvStateMachine, nowMs: number): Send {
  return async (database, commands) => {
    const request = { database, resp: 2, commands, watched: [] } as const;
    const stampMs = nowMs - (machine.epochMs ?? 0);
    const replies = parseAnswer(asText(machine.redis.read(request, NO_ORIGIN, stampMs, null).encoded));
    if (replies instanceof ReplyError) throw replies;
    return (replies as readonly RedisReply[]).map((reply, at) => {
      const [name, key] = commands[at] as readonly string[];
      if (name !== 'PEXPIRETIME' || machine.leaseCount === 0) return reply;
      const record = machine.records.visible(databasePrefix(database) + key);
      return (record && expiryOf(machine, record)) ?? reply;
    });
  };
}

/** XGROUP SETID can give a group more read entries than its stream ever had. Redis 8 caps such a count, so the verification does too. */
function withCappedReads(send: Send): Send {
  return async (database, commands) => {
    const [name, subcommand, key = ''] = commands[0] ?? [];
    if (name !== 'XINFO' || subcommand !== 'GROUPS') return send(database, commands);
    const [stream, groups, ...rest] = await call(send, database, ['XINFO', 'STREAM', key], ...commands);
    const added = Number(new Map(pairsOf(stream as RedisReply[])).get('entries-added'));
    const capped = ([field, value]: [RedisReply, RedisReply]): RedisReply[] => [
      field,
      field === 'entries-read' && Number(value) > added ? added : value,
    ];
    return [(groups as RedisReply[][]).map((group) => pairsOf(group).flatMap(capped)), ...rest];
  };
}

/** Hides the checkpoint, and what this version of Redis cannot store. */
function exportedPart(send: Send, target: Target): Send {
  return async (database, commands) =>
    (await send(database, commands)).map((reply, at) => {
      const args = commands[at] as readonly string[];
      if (args[0] !== 'SCAN' || reply instanceof ReplyError)
        return target.isRedis6 ? replyLikeRedis6(args, reply) : reply;
      const [cursor, names] = reply as [string, string[]];
      return [cursor, names.filter((name) => target.isExported({ database, name }))];
    });
}

/** The source reports idle times as of `nowMs`, however long the copy takes. */
const withDeliveryTime = (args: readonly string[], nowMs: number): readonly string[] =>
  args[0] === 'XCLAIM' && args[6] === 'IDLE'
    ? args.toSpliced(6, 2, 'TIME', String(nowMs - Number(args[7])))
    : args;

type Source = Pick<Mirror, 'machine' | 'position' | 'keyCount' | 'removeLeftovers'>;

export interface CopyOptions {
  readonly stopped: AbortSignal;
  readonly reporter: Reporter;
  /** Allows the first copy to give up a consistent state in a full Redis, although the new one may not fit. */
  readonly isForced: boolean;
}

/** Throws `ComparisonNeeded` if the sides differ afterwards. */
export async function copyAll(mirror: Source, target: Target, options: CopyOptions): Promise<void> {
  try {
    return await copyAndVerify(mirror, target, options);
  } catch (error) {
    if (!isTargetFull(error)) throw error;
    await target.reconnect();
    const kept = target.progress ?? (options.isForced ? null : (await target.observe()).stored);
    if (kept?.state === 'consistent') throw error;
  }
  await deleteOutdated(mirror, target, options.stopped);
  await copyAndVerify(mirror, target, options).catch((error: unknown) => {
    throw isTargetFull(error)
      ? new ComparisonNeeded('the data does not fit in Redis: raise its maxmemory')
      : error;
  });
}

async function sidesOf(
  { machine, position }: Source,
  target: Target,
  write: Send,
): Promise<[from: Side, to: Side]> {
  const to = await sideOf({ send: exportedPart(target.send, target), write });
  const send = exportedPart(sendTo(machine, Date.parse(position.time)), target);
  // With one clock for both sides, expiry times are copied unchanged.
  return [{ ...to, send, write: send, hasExpiryTimes: true }, to];
}

/** Frees the memory of all keys that a copy would delete or replace. */
async function deleteOutdated(mirror: Source, target: Target, signal: AbortSignal): Promise<void> {
  const write: Send = (database, commands) => target.deleteDirectly(mirror.position, database, commands);
  const [from, to] = await sidesOf(mirror, target, write);
  const copy = new RedisCopy(from, to, signal);
  for (const database of usedDatabases(await readInfo(target.send, 'keyspace'), target.databases)) {
    await copy.findOthers(database, true);
    await scanKeys(to, database, signal, async (names) => {
      const outdated = await copy.differing(database, names);
      if (outdated.length > 0) await write(database, [['DEL', ...outdated]]);
    });
  }
}

/** A library that only Redis has belongs to no database, so it stays unless a copied one has one of its functions. */
async function copyLibraries(kvraft: Send, target: Target, reporter: Reporter): Promise<void> {
  const libraries = (await listLibraries(kvraft)) ?? [];
  if (libraries.length === 0) return;
  if (target.isRedis6)
    return reporter.warn('the function libraries are not copied, because Redis 6 has no functions');
  const existing = await listLibraries(target.send);
  const refused = await loadLibraries(target, libraries, { existing });
  const lines = refused.map(({ name, detail }) => `the function library ${name} ${detail}`);
  if (lines.length > 0) throw new ComparisonNeeded(`could not copy ${lines.join('; ')}`);
}

async function copyAndVerify(
  mirror: Source,
  target: Target,
  { stopped: signal, reporter }: CopyOptions,
): Promise<void> {
  await target.beginCopy(mirror.position);
  await mirror.removeLeftovers();
  const nowMs = Date.parse(mirror.position.time);
  const ended = new AbortController();
  // After a failure, the copies of other large keys must not continue into the next attempt.
  const write: Send = async (database, commands) => {
    ended.signal.throwIfAborted();
    return target.write(
      database,
      commands.map((args) => withDeliveryTime(args, nowMs)),
    );
  };
  const [from, to] = await sidesOf(mirror, target, write);
  const copy = new RedisCopy(from, to, signal);
  const inEach = (what: string, step: (database: number, onKeys: OnKeys) => Promise<void>): Promise<void> =>
    inDatabases(reporter, what, target.databases, mirror.keyCount(target.databases), step);
  // Deletions come first, so that Redis does not need memory for both the old and the new keys.
  for (const database of usedDatabases(await readInfo(target.send, 'keyspace'), target.databases))
    await copy.findOthers(database, true);
  await inEach('copying', (database, onKeys) => copy.copy(database, true, onKeys)).finally(() =>
    ended.abort(),
  );
  for (const [reason, { count, text }] of copy.refused)
    throw new ComparisonNeeded(`could not copy ${counted(count, 'key')} (${reason}): ${text}`);
  await copyLibraries(from.send, target, reporter);
  const check = new RedisCopy(
    { ...from, send: withCappedReads(from.send) },
    { ...to, send: withCappedReads(to.send) },
    signal,
  );
  await inEach('verifying', (database, onKeys) => check.verify(database, onKeys));
  const [{ copied, others }, { verified, different }] = [copy, check];
  if (different.count > 0)
    throw new ComparisonNeeded(
      `the copy in Redis differs in ${counted(different.count, 'key')}: ${different.text}`,
    );
  await target.apply(mirror.position);
  reporter.info(
    `copied ${counted(copied, 'key')}, deleted ${others.count} and verified ${verified} as of version ${mirror.position.version}`,
  );
}
