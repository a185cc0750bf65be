import type { Bytes, Client, Entry } from '../index.ts';

/** A counter whose time window starts with its first increment. */
export interface Count {
  readonly count: number;
  /** Milliseconds until the counter resets, or `null` if it never does. */
  readonly msLeft: number | null;
}

/** Adds `by`, which may be negative, to a counter that stops at 0. With a null window, the counter never resets. */
export async function count(client: Client, key: Bytes, by: number, windowMs: number | null): Promise<Count> {
  // The calls can run concurrently: in either order, an existing window continues, and a new one starts now.
  const [{ value }, entry] = await Promise.all([
    client.increment(key, by, windowMs === null ? {} : { ttl: windowMs }),
    client.get(key),
  ]);
  return { count: Number(value), msLeft: entry === null ? windowMs : entry.ttl };
}

export const countOf = (entry: Entry): Count => ({ count: Number(entry.string()), msLeft: entry.ttl });
