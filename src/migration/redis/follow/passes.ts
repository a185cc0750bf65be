/** Follows a Redis that forbids replication, by comparing all keys again and again. */
import { pause, repeat } from '../../../base/retry.ts';
import { counted } from '../../../base/counted.ts';
import { KvraftError } from '../../../common/errors.ts';
import { KeyNames } from '../../key-names.ts';
import { sideOf } from '../key-reader.ts';
import { awaitMaster } from '../master.ts';
import { copyPass, findOthers } from '../one-pass.ts';
import { RedisCopy } from '../redis-copy.ts';
import { isReplica, readInfo } from '../redis-info.ts';
import { writeCountOf } from '../write-count.ts';
import { continuationOn, failedOver, incompleteAt, positionOf } from './checkpoint.ts';
import type { LiveEnds } from './ends.ts';
import { QUIET_MS, stillWritten } from './switchover.ts';

const PAUSE_MS = 1_000;

/** Resolves when the operator has asked for the switch, and kvraft has everything. */
export async function followInPasses(ends: LiveEnds): Promise<void> {
  const { switchover, reporter } = ends;
  const passAndAnnounce = async (): Promise<void> => {
    // A pass that began before the request proves nothing, so the request ends it.
    try {
      await pass(ends, switchover.stop);
      switchover.announce();
    } catch (error) {
      if (!switchover.stop.aborted) throw error;
    }
  };
  await repeat(passAndAnnounce, { signal: switchover.stop, delayMs: PAUSE_MS });
  switchover.signal.throwIfAborted();
  reporter.notice('copying the last changes');
  await finish(ends);
}

/** Only the first pass is allowed to find differences. */
async function finish(ends: LiveEnds): Promise<void> {
  const finalPass = async (): Promise<KeyNames> => {
    await awaitMaster(ends.source);
    return pass(ends, ends.switchover.signal);
  };
  const writesBefore = await countWrites(ends);
  await ends.master.confirm();
  const quietAtMs = performance.now() + QUIET_MS;
  if ((await finalPass()).count > 0 || performance.now() < quietAtMs) {
    await pause(QUIET_MS);
    const changed = await finalPass();
    if (changed.count > 0) throw stillWritten(changed.text);
  }
  // A pass misses writes that cancel out, such as a job that is added and taken.
  const writes = await countWrites(ends);
  if (writes !== null && writesBefore !== null && writes > writesBefore)
    throw stillWritten(`${counted(writes - writesBefore, 'write')} in INFO commandstats`);
}

/** Returns null if the count can include harmless writes. A replica counts each expiry as a deletion. */
async function countWrites({ source, target, ignored }: LiveEnds): Promise<number | null> {
  const info = await readInfo(source.send, 'all');
  const isShared = info.databases.some(({ database }) => !target.databases.includes(database));
  return isShared || isReplica(info) || !ignored.isEmpty ? null : writeCountOf(info.fields).writes;
}

/** Returns the keys that differed, except the ignored ones. */
async function pass(
  { source, side, master, target, selection, ignored, reporter }: LiveEnds,
  signal: AbortSignal,
): Promise<KeyNames> {
  const startMs = performance.now();
  const info = await readInfo(source.send);
  if (source.isReplaced()) throw failedOver();
  master.noteReplicas(info);
  if (target.checkpoint !== null) continuationOn(info, target.checkpoint, source.sentinels !== null);
  await target.advance(incompleteAt(positionOf(info)));
  const copy = new RedisCopy(side, await sideOf(target), signal, selection.map);
  const changed = new KeyNames();
  copy.onDifference = (database, name) => {
    if (!ignored.hasKey(name)) changed.add(copy.storeKey(database, name));
  };
  const losses = await copyPass(source.send, target, copy, selection, true, reporter);
  await findOthers(source.send, copy, selection, true);
  if (losses.length > 0) throw new KvraftError('ABORTED', `cannot copy ${losses.join('; ')}`);
  const seconds = ((performance.now() - startMs) / 1_000).toFixed(1);
  reporter.notice(
    `copied ${counted(copy.copied, 'key')}, deleted ${copy.others.count} and verified ${copy.same} in ${seconds} s`,
  );
  return changed;
}
