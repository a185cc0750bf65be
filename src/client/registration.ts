import { EventEmitter } from 'node:events';
import { KvraftError } from '../common/errors.ts';
import { onAbort } from '../base/on-abort.ts';
import type { Client } from './client.ts';
import type { Registration, RegistrationEvents } from './coordination.ts';
import { HeldLease } from './held.ts';
import type { ClientParts } from './parts.ts';

/** The pause after a failed attempt. An attempt itself waits for as long as the cluster is unavailable. */
const RETRY_MS = 250;

const isTransient = (error: unknown): boolean =>
  error instanceof KvraftError &&
  (error.retryable || error.code === 'LEASE_LOST' || error.code === 'SESSION_EXPIRED');

export interface RegisteredEntry {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly ttlMs: number;
}

/**
 * Keeps a key in the store by writing it under a new lease whenever the previous one is lost. A lost lease is not
 * revoked first: if the cluster still has it, the key moves to the new lease, and watchers see no deletion.
 */
export class RegisteredKey extends EventEmitter<RegistrationEvents> implements Registration {
  readonly #parts: ClientParts;
  readonly #client: Pick<Client, 'put'>;
  readonly #entry: RegisteredEntry;
  readonly #stopped = new AbortController();
  /** The leases that the key may be attached to. The first is that of the last confirmed write. */
  #leases: HeldLease[] = [];
  #renewal: Promise<void> = Promise.resolve();

  private constructor(parts: ClientParts, client: Pick<Client, 'put'>, entry: RegisteredEntry) {
    super();
    this.#parts = parts;
    this.#client = client;
    this.#entry = entry;
  }

  /** Resolves once the key is written. The deadline and the signal apply only until then. */
  static async open(
    parts: ClientParts,
    client: Pick<Client, 'put'>,
    entry: RegisteredEntry,
    deadlineMs: number,
    signal: AbortSignal | undefined,
  ): Promise<RegisteredKey> {
    const registration = new RegisteredKey(parts, client, entry);
    await registration.#register(deadlineMs, signal);
    return registration;
  }

  get isRegistered(): boolean {
    return !this.#stopped.signal.aborted && this.#leases[0]?.isHeld === true;
  }

  async deregister(): Promise<void> {
    this.#stopped.abort();
    await this.#renewal;
    // A write that is still in flight fails once its lease is revoked.
    await Promise.all(this.#leases.map((lease) => lease.revoke()));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.deregister();
  }

  async #register(deadlineMs: number, signal: AbortSignal | undefined): Promise<void> {
    const { clock } = this.#parts;
    for (;;) {
      try {
        return await this.#attempt(deadlineMs, signal);
      } catch (error) {
        if (!isTransient(error) || clock.monotonicMs() + RETRY_MS >= deadlineMs) throw error;
      }
      await new Promise<void>((resolve) => clock.setTimer(RETRY_MS, resolve));
    }
  }

  async #attempt(deadlineMs: number, signal: AbortSignal | undefined): Promise<void> {
    const { key, value, ttlMs } = this.#entry;
    const lease = await HeldLease.grant(this.#parts, ttlMs, deadlineMs, signal);
    const timeout = Math.max(1, deadlineMs - this.#parts.clock.monotonicMs());
    try {
      await this.#client.put(key, value, { lease, timeout, ...(signal && { signal }) });
    } catch (error) {
      if (error instanceof KvraftError && error.outcome === 'unknown') this.#leases.push(lease);
      // If this fails too, the lease expires.
      lease.revoke().catch(() => undefined);
      throw error;
    }
    this.#leases = [lease];
    // The lease may be lost already, or the client may be closing. Let the current call finish first.
    const lost = (): void => this.#parts.clock.defer(() => this.#lost(lease.signal.reason as KvraftError));
    if (lease.signal.aborted) lost();
    else onAbort(lease.signal, lost);
  }

  #lost(reason: KvraftError): void {
    if (this.#isEnded) return;
    // Emit outside the promise, so that an exception in a listener is not mistaken for a failed registration.
    this.#renewal = this.#register(Infinity, this.#stopped.signal).then(
      () => queueMicrotask(() => this.#isEnded || this.emit('registered')),
      (error: Error) => queueMicrotask(() => this.#isEnded || this.emit('error', error)),
    );
    this.emit('lost', reason);
  }

  get #isEnded(): boolean {
    return this.#stopped.signal.aborted || this.#parts.core.isClosed;
  }
}
