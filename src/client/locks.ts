import { invalid, KvraftError } from '../common/errors.ts';
import type { Client } from './client.ts';
import type {
  Election,
  ElectionOptions,
  HeldLock,
  Leadership,
  LockOptions,
  TryLockResult,
} from './coordination.ts';
import type { Entry } from './entry.ts';
import { deadlineOf, HeldKey, leaseTtlMs, type HoldOptions } from './held.ts';
import { checkOptions, keyText, shownBytes, valueBytes } from './input.ts';
import { optionNames } from './option-names.ts';
import type { Bytes, CallOptions, ReadOptions } from './options.ts';
import type { ClientParts } from './parts.ts';

const NOTHING = new Uint8Array(0);

type Locked<T> = (lock: HeldLock) => T | Promise<T>;

/** Waits for a lock, and runs a function while holding it. */
export async function withLock<T>(
  parts: ClientParts,
  name: Bytes,
  options: LockOptions,
  run: Locked<T>,
): Promise<T> {
  checkLock(options, run);
  return runAndRelease(await hold(parts, name, NOTHING, leaseTtlMs(options.ttl), options), run);
}

/** Like `withLock`, but does not wait for another holder. */
export async function withLockIfFree<T>(
  parts: ClientParts,
  name: Bytes,
  options: LockOptions,
  run: Locked<T>,
): Promise<TryLockResult<T>> {
  checkLock(options, run);
  const { timeout = parts.timeoutMs, ttl } = options;
  const wanted = holdOptions(parts, name, NOTHING, leaseTtlMs(ttl), { ...options, timeout });
  const held = await parts.traced(['try-lock'], () =>
    HeldKey.acquire(parts, { ...wanted, failsIfHeld: true }).catch((error: unknown) => {
      if (error instanceof KvraftError && error.code === 'EXISTS') return null;
      throw error;
    }),
  );
  return held === null ? { acquired: false } : { acquired: true, value: await runAndRelease(held, run) };
}

function checkLock(options: LockOptions, run: unknown): void {
  checkOptions(options, optionNames.lock);
  if (typeof run !== 'function') throw invalid('a lock requires a function to run while it is held');
}

/**
 * Even if the function succeeds, this rejects with `LOCK_LOST` if the lock was lost meanwhile, or with the release
 * error if the release is unconfirmed.
 */
async function runAndRelease<T>(held: HeldKey, run: Locked<T>): Promise<T> {
  let result: T;
  try {
    result = await run(held);
  } catch (error) {
    // The function's error is more important than a failure to release the lock.
    await held.resign().catch(() => undefined);
    throw error;
  }
  const failure = await releaseFailure(held);
  const error = held.lost ?? failure;
  if (error !== null) throw error;
  return result;
}

/** Releases the lock. Resolves with the error to report if that fails. */
async function releaseFailure(held: HeldKey): Promise<KvraftError | null> {
  try {
    await held.resign();
    return null;
  } catch (cause) {
    if (!(cause instanceof KvraftError)) throw cause;
    const message = `the function completed, but the lock could not be released and may be held until it expires: ${cause.message}`;
    return new KvraftError(cause.code, message, { outcome: 'unknown', cause });
  }
}

function hold(
  parts: ClientParts,
  name: Bytes,
  value: Uint8Array,
  ttlMs: number,
  options: CallOptions,
): Promise<HeldKey> {
  const wanted = holdOptions(parts, name, value, ttlMs, options);
  return parts.traced(['lock'], () => HeldKey.acquire(parts, wanted));
}

function holdOptions(
  parts: ClientParts,
  name: Bytes,
  value: Uint8Array,
  ttlMs: number,
  options: CallOptions,
): HoldOptions {
  const key = keyText(name);
  parts.core.checkSizes([{ op: 'set', key, value, flags: 0, ttlMs: 0, when: 'absent' }]);
  const deadlineMs = deadlineOf(parts, options);
  return { name, key, value, ttlMs, deadlineMs, failsIfHeld: false, signal: options.signal };
}

/** An election is a lock whose value identifies the holder. */
export class KeyElection implements Election {
  readonly #parts: ClientParts;
  readonly #client: Pick<Client, 'get' | 'watch'>;
  readonly #name: Bytes;
  readonly #ttlMs: number;

  constructor(
    parts: ClientParts,
    client: Pick<Client, 'get' | 'watch'>,
    name: Bytes,
    options: ElectionOptions,
  ) {
    checkOptions(options, optionNames.election);
    this.#parts = parts;
    this.#client = client;
    this.#name = shownBytes(keyText(name));
    this.#ttlMs = leaseTtlMs(options.ttl);
  }

  async campaign(value: Bytes = '', options: CallOptions = {}): Promise<Leadership> {
    checkOptions(options, optionNames.call);
    return hold(this.#parts, this.#name, valueBytes(value), this.#ttlMs, options);
  }

  leader(options: ReadOptions = {}): Promise<Entry | null> {
    return this.#client.get(this.#name, options);
  }

  async *observe(options: { readonly signal?: AbortSignal } = {}): AsyncGenerator<Entry | null, void> {
    checkOptions(options, optionNames.observe);
    for (;;) {
      const watch = this.#client.watch({ ...options, key: this.#name });
      try {
        await watch.started;
        let leader = await this.leader(options);
        yield leader;
        for await (const event of watch) {
          if (leader !== null && event.version <= leader.version) continue;
          const next = event.type === 'put' ? event : null;
          if (next === null && leader === null) continue;
          leader = next;
          yield leader;
        }
        return;
      } catch (error) {
        // The watch fell too far behind, so start again from the current leader.
        if (!(error instanceof KvraftError && error.code === 'COMPACTED')) throw error;
      } finally {
        await watch[Symbol.asyncDispose]();
      }
    }
  }
}
