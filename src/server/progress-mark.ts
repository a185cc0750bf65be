/*
 * A server cannot answer a liveness probe while a long request blocks its event loop. As long as the request makes progress,
 * the server updates the modification time of its data directory instead, which `kvraft probe --live` checks.
 */
import { statSync, utimesSync } from 'node:fs';
import type { Clock } from '../base/clock.ts';

/** Several marks fall within the timeout of one probe. */
const MARK_EVERY_MS = 500;

/** Returns the function that a blocked server calls whenever it has made progress. */
export function progressMarker(dataDirectory: string, clock: Clock): () => void {
  let markedMs = -Infinity;
  return () => {
    const nowMs = clock.monotonicMs();
    if (nowMs - markedMs < MARK_EVERY_MS) return;
    markedMs = nowMs;
    const seconds = clock.wallMs() / 1_000;
    try {
      utimesSync(dataDirectory, seconds, seconds);
    } catch {
      // Only the owner of a directory can set its times. The probe then fails, as it does on another machine.
    }
  };
}

/** Whether the server with this data directory on this machine has marked progress since a wall-clock time. */
export function hasProgressedSince(dataDirectory: string, sinceMs: number): boolean {
  try {
    return statSync(dataDirectory).mtimeMs >= sinceMs;
  } catch {
    return false;
  }
}
