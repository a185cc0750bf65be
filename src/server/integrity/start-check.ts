/**
 * Verifies the state before it is opened, so that a server that never runs long enough for a scrub is repaired too. A start
 * verifies only the first pages, unless the server keeps crashing. Two files in the data directory track that:
 *
 * - The size of `starts` is the number of starts since the last clean stop or complete verification. The file is sparse,
 *   so counting needs no disk space.
 * - `starts.cursor` holds the key at which an unfinished verification continues.
 *
 * Neither is synced, because losing them only delays a repair. A failed operation on them must not stop the server.
 */
import fs from 'node:fs';
import { orNull } from '../../base/or-null.ts';
import type { Clock } from '../../base/clock.ts';
import type { Logger } from '../../base/logger.ts';
import { PRIVATE_FILE } from '../../base/private-files.ts';
import { Identity } from '../../replication/replica/members/identity.ts';
import { verifyClosedStore } from '../../storage/store/lmdb-scrub.ts';
import type { StateKey } from '../../storage/store/store.ts';
import { nodeVfs } from '../../storage/wal/node-vfs.ts';

const FIRST_BYTES = 256 * 1024;
const STEP_BYTES = 4 * 1024 * 1024;
/** One crash is usually a kill or a power loss, after which the server must return quickly. */
const SUSPICIOUS_STARTS = 2;
/**
 * After this long, the server starts anyway. If it crashes again, the next start continues the verification for twice as long. The delay
 * thus depends on the number of crashes, and not on the size of the state.
 */
const VERIFY_MS = { first: 500, max: 30_000 } as const;

const startsFile = (directory: string): string => `${directory}/starts`;
const cursorFile = (directory: string): string => `${directory}/starts.cursor`;

/** Counts this start. Throws `STORE_DAMAGED`. */
export async function verifyAtStart(directory: string, clock: Clock, logger: Logger): Promise<void> {
  // The format of a newer release must not be mistaken for damage.
  Identity.checkRelease(nodeVfs, directory);
  verifyClosedStore(`${directory}/state`, '', FIRST_BYTES);
  const starts = orNull(() => fs.statSync(startsFile(directory)).size) ?? 0;
  if (starts < SUSPICIOUS_STARTS) return void saveStarts(directory, starts + 1);
  // If a supervisor kills the server for starting slowly, the next start must be a quick one.
  if (!saveStarts(directory, 1)) return;
  logger.warn({}, 'verifying the state, because this server has repeatedly stopped unexpectedly');
  let isComplete = false;
  try {
    const limitMs = Math.min(VERIFY_MS.max, VERIFY_MS.first * 2 ** (starts - SUSPICIOUS_STARTS));
    isComplete = await continueVerifying(directory, clock, limitMs);
  } finally {
    if (!isComplete) saveStarts(directory, starts + 1);
  }
}

/** Call this after a clean stop or a complete scrub. */
export function resetStarts(directory: string): void {
  orNull(() => fs.truncateSync(startsFile(directory)));
  orNull(() => fs.unlinkSync(cursorFile(directory)));
}

/** Returns whether it has reached the end in time. */
async function continueVerifying(directory: string, clock: Clock, limitMs: number): Promise<boolean> {
  const file = cursorFile(directory);
  const endMs = clock.monotonicMs() + limitMs;
  let from: StateKey = orNull(() => fs.readFileSync(file, 'latin1')) ?? '';
  for (;;) {
    const next = verifyClosedStore(`${directory}/state`, from, STEP_BYTES);
    if (next === null) break;
    // oxlint-disable-next-line one-way/replace-file -- two syncs for each step would slow the start
    orNull(() => fs.writeFileSync(file, next, { encoding: 'latin1', mode: PRIVATE_FILE }));
    if (clock.monotonicMs() >= endMs) return false;
    from = next;
    // Let the process handle stop signals.
    await new Promise<void>((resolve) => clock.nextTurn(resolve));
  }
  orNull(() => fs.unlinkSync(file));
  return true;
}

/** Returns whether it has succeeded. */
function saveStarts(directory: string, starts: number): boolean {
  const save = (): void => {
    fs.writeFileSync(startsFile(directory), '', { flag: 'a', mode: PRIVATE_FILE });
    fs.truncateSync(startsFile(directory), starts);
  };
  return orNull(save) !== null;
}
