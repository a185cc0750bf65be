/** Follows a Redis that forbids replication, by comparing all keys again and again. */
import { setTimeout as sleep } from 'node:timers/promises';
import { KvraftError } from '../../../../base/errors.ts';
import { counted } from '../../../counted.ts';
import { sideOf } from '../key-reader.ts';
import { copyPass, findOthers } from '../one-pass.ts';
import { RedisCopy } from '../redis-copy.ts';
import { readInfo } from '../redis-info.ts';
import { incompleteAt, positionOf, requireHistory } from './checkpoint.ts';
import type { LiveEnds } from './ends.ts';
import { stillWritten } from './switchover.ts';

const PAUSE_MS = 1_000;

/** Resolves when a pass that began after the operator's request has found no difference. */
export async function followInPasses(ends: LiveEnds): Promise<void> {
  const { switchover } = ends;
  while (!switchover.stop.aborted) {
    // A pass that began before the request proves nothing, so the request ends it.
    try {
      await pass(ends, switchover.stop);
      switchover.announce();
      await sleep(PAUSE_MS, undefined, { signal: switchover.stop });
    } catch (error) {
      if (!switchover.stop.aborted) throw error;
    }
  }
  switchover.signal.throwIfAborted();
  console.error('copying the last changes');
  if ((await pass(ends, switchover.signal)) > 0 && (await pass(ends, switchover.signal)) > 0)
    throw stillWritten();
}

/** Returns the number of keys that differed. */
async function pass({ source, side, target, chosen }: LiveEnds, signal: AbortSignal): Promise<number> {
  const startMs = performance.now();
  const info = await readInfo(source.send);
  if (target.checkpoint !== null) requireHistory(info, target.checkpoint);
  await target.advance(incompleteAt(positionOf(info)));
  const copy = new RedisCopy(side, await sideOf(target), signal);
  const losses = await copyPass(source.send, copy, chosen, true);
  await findOthers(source.send, copy, chosen, true);
  if (losses.length > 0) throw new KvraftError('ABORTED', `cannot copy ${losses.join('; ')}`);
  const seconds = ((performance.now() - startMs) / 1_000).toFixed(1);
  console.error(
    `copied ${counted(copy.copied, 'key')}, deleted ${copy.others.count} and verified ${copy.same} in ${seconds} s`,
  );
  return copy.copied + copy.others.count;
}
