import { randomBytes } from 'node:crypto';
import { connect, KvraftError } from '#dist/client/index.js';
import type { SweepJob } from '../load/job.ts';
import type { Violation } from '../load/ledger.ts';
import { Kvraft } from '../systems/kvraft.ts';
import type { System } from '../systems/system.ts';
import { standard } from './standard.ts';

/** With more keys than this, only a sample is read back. */
const CHECKED_MAX = 200_000;
const HISTORY_VALUE_BYTES = 256 * 1_024;
/** The writes between two checks for a compaction. */
const HISTORY_WRITES = 16;
const HISTORY_TIMEOUT_MS = 15 * 60_000;

/** Up to 16 requests in flight on each connection, and fewer for large values. */
const depthFor = (valueBytes: number): number => Math.max(1, Math.min(16, Math.floor(32_768 / valueBytes)));

const bulk = async (
  system: System,
  keys: number,
  valueBytes: number,
): Promise<Omit<SweepJob, 'kind' | 'work' | 'stride'>> => ({
  ...{ connections: 50, depth: depthFor(valueBytes), valueBytes, keys },
  ...{ ports: [system.ports[await system.leader()] ?? 0], pids: system.pids },
});

/** Writes every key once. */
export async function fill(
  system: System,
  keys: number,
  valueBytes: number = standard.valueBytes,
): Promise<void> {
  const job = await bulk(system, keys, valueBytes);
  // WAITAOF would block each pipelined write separately.
  const protocol = system.name === 'valkey' ? 'valkey-alone' : system.name;
  await system.run({ ...job, kind: 'sweep', work: 'write', stride: 1 }, protocol);
}

/** Brings a new system to its steady state: all keys exist, and the history is full. */
export async function prepare(system: System, keys: number, say: (line: string) => void): Promise<void> {
  if (system.name === 'nats') return;
  say(`writing ${keys} keys …`);
  await fill(system, keys);
  if (keys !== standard.keys || !(system instanceof Kvraft)) return;
  say('filling the history …');
  await fillHistory(system);
}

/**
 * Overwrites a key until the servers compact their history. From then on, writes also pay for compaction. Large
 * values get there sooner, and compaction deletes whole files, whatever the size of their values.
 */
async function fillHistory(system: Kvraft): Promise<void> {
  const key = 'key-history';
  const value = randomBytes(HISTORY_VALUE_BYTES);
  await using client = await connect({ ...system.clientOptions, timeout: HISTORY_TIMEOUT_MS });
  const { version } = await client.put(key, '');
  for (const endMs = performance.now() + HISTORY_TIMEOUT_MS; performance.now() < endMs;) {
    await Promise.all(Array.from({ length: HISTORY_WRITES }, () => client.put(key, value)));
    try {
      await client.get(key, { at: version });
    } catch (error) {
      if (error instanceof KvraftError && error.code === 'COMPACTED') return;
      throw error;
    }
  }
  throw new Error('timed out filling the history');
}

export interface Audit {
  readonly checked: number;
  readonly violations: readonly Violation[];
}

/** Reads the keys back and compares them with the acknowledged writes. */
export async function audit(system: System, keys: number): Promise<Audit> {
  const job = await bulk(system, keys, standard.valueBytes);
  const stride = Math.ceil(keys / CHECKED_MAX);
  const { checked, violations } = await system.run({ ...job, kind: 'sweep', work: 'read', stride });
  return { checked, violations };
}
