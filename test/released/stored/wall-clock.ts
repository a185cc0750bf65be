/**
 * Moves the wall clock of this process, and so of its servers, to a time from which it keeps running. Downtime and the age
 * of a backup count against the TTLs of Redis keys, so old data has those keys only at the time of its recording.
 */
export function setWallClock(timeMs: number): Disposable {
  const before = Reflect.get(Date, 'now');
  const offsetMs = timeMs - before();
  Date.now = () => before() + offsetMs;
  return { [Symbol.dispose]: () => void (Date.now = before) };
}
