import { computed, signal, type Signal } from '@preact/signals';
import { isConflict, reversalOf, revert, type Undo } from '../../../api/transfer/undo.ts';
import { KvraftError } from '../../../common/errors.ts';
import { keyStoreOf } from '../api/key-store.ts';
import { ApiError } from '../api/request.ts';
import { deleteKey, readEntry, readFacts, writeValue, type Entry, type Facts } from '../api/keys.ts';
import { rawOf } from '../keys/key-text.ts';
import { textOf } from './kinds.ts';

/** Values are truncated to this size until the user loads the rest. */
const PART_BYTES = 256 * 1_024;

/** An entry with the metadata that was read after it. If the two disagree, a write based on them is a conflict. */
export interface Snapshot extends Entry {
  readonly facts: Facts | null;
}

/** An unsaved edit of a value. */
export interface Draft {
  readonly text: string;
  /** The new TTL, or empty to keep the remaining TTL. */
  readonly ttl: string;
  /** The entry that the edit is based on, or null if the key did not exist. */
  readonly seen: Snapshot | null;
}

/** A concurrent write that happened after the edit began. */
export interface Conflict {
  readonly draft: Draft;
  /** The current entry, or null if the key was deleted. */
  readonly theirs: Snapshot | null;
}

/** The state of the key that is being viewed or edited. */
export class OpenKey {
  readonly key: string;
  /** Undefined while loading, and null if the key does not exist. */
  readonly entry: Signal<Snapshot | null | undefined> = signal(undefined);
  /** Why the last read failed. */
  readonly readFault = signal<unknown>(null);
  /** Why the user's last action failed. It stays until the next action, even if the key is reloaded. */
  readonly fault = signal<unknown>(null);
  readonly draft = signal<Draft | null>(null);
  readonly conflict = signal<Conflict | null>(null);
  /** True if another client has changed the key since the edit began. */
  readonly isOutdated = computed(() => {
    const draft = this.draft.value;
    return draft !== null && !this.isBusy.value && this.entry.value?.version !== draft.seen?.version;
  });
  readonly isBusy = signal(false);
  readonly #end = new AbortController();
  #mostBytes = PART_BYTES;
  /** Reads run one at a time, so that an older response never replaces a newer one. */
  #lastRead = Promise.resolve();
  #isReadQueued = false;

  constructor(key: string) {
    this.key = key;
  }

  get isWhole(): boolean {
    const entry = this.entry.value;
    return entry != null && entry.bytes.length >= entry.size;
  }

  close(): void {
    this.#end.abort();
  }

  /** Reloads in the background, without setting `isBusy`, so that buttons stay usable. */
  load(): Promise<void> {
    if (this.#isReadQueued) return this.#lastRead;
    this.#isReadQueued = true;
    this.#lastRead = this.#lastRead.then(async () => {
      this.#isReadQueued = false;
      try {
        this.entry.value = await this.#read();
        this.readFault.value = null;
      } catch (error) {
        if (!this.#end.signal.aborted) this.readFault.value = error;
      }
    });
    return this.#lastRead;
  }

  loadAll(): Promise<void> {
    this.#mostBytes = Infinity;
    return this.#try(() => this.load());
  }

  /** Shows the concurrent change before the user tries to save. */
  showConflict(): void {
    const draft = this.draft.value;
    if (draft !== null) this.conflict.value = { draft, theirs: this.entry.value ?? null };
  }

  edit(): void {
    this.fault.value = null;
    const entry = this.entry.value ?? null;
    const text = entry === null ? '' : (textOf(entry.bytes, true) ?? '');
    this.draft.value = { text, ttl: '', seen: entry };
  }

  /** Resolves to true if the draft was saved. Sets `conflict` if the key was changed concurrently. */
  async save(): Promise<boolean> {
    const draft = this.draft.value;
    if (draft === null || this.isBusy.value) return false;
    return this.#write(draft.text, draft);
  }

  /** Replaces the value with the contents of a file. */
  replace(file: Blob): Promise<boolean> {
    return this.#write(file, { text: '', ttl: '', seen: this.entry.value ?? null });
  }

  /**
   * Reverts the key to its state at a version, as `kvraft undo` does. Resolves to `expired` if that value's time has passed and the
   * undo gives it no other, and to null after a failure.
   */
  async restore(undo: Undo): Promise<'restore' | 'expired' | null> {
    const entry = this.entry.value ?? null;
    const now = entry && { version: entry.version, collection: entry.collection ?? undefined };
    // Leaving the key must not stop the copy of a collection.
    const store = keyStoreOf(new AbortController().signal);
    const key = rawOf(this.key);
    let action: 'restore' | 'expired' | null = null;
    await this.#try(async () => {
      const before = await store.get(key, undo.at);
      if (before === null) throw new KvraftError('NOT_FOUND', 'the history no longer has this value');
      const reversal = await reversalOf(store, { key, before, now }, undo);
      if (reversal.action === 'unavailable')
        throw new KvraftError('WRONG_TYPE', `this version cannot be restored: ${reversal.reason}`);
      if (reversal.action !== 'restore') return void (action = 'expired');
      await revert(store, reversal, undo).catch((error: unknown) => {
        throw isConflict(error) ? changedMeanwhile() : error;
      });
      await this.load();
      action = 'restore';
    });
    return action;
  }

  /** Resolves the conflict by continuing the edit with `text` on top of the newer version. Null discards the edit. */
  settle(text: string | null): void {
    const conflict = this.conflict.value;
    if (conflict === null) return;
    this.draft.value = text === null ? null : { ...conflict.draft, text, seen: conflict.theirs };
    this.conflict.value = null;
  }

  /** Resolves to true if the key was deleted. */
  async remove(): Promise<boolean> {
    const entry = this.entry.value;
    let isGone = false;
    await this.#try(async () => {
      if (entry != null) await deleteKey(this.key, entry.version);
      await this.load();
      isGone = true;
    });
    return isGone;
  }

  async #write(value: string | Blob, draft: Draft): Promise<boolean> {
    let isWritten = false;
    await this.#try(async () => {
      try {
        await writeValue(this.key, value, {
          version: draft.seen?.version ?? null,
          ttl: ttlOf(draft),
          // A TTL that the user has entered replaces the lease.
          lease: draft.ttl.trim() === '' ? (draft.seen?.facts?.lease ?? null) : null,
          flags: draft.seen?.facts?.flags ?? 0,
          existingBytes: draft.seen?.size,
        });
        isWritten = true;
      } catch (error) {
        if (!(error instanceof ApiError) || error.status !== 412) throw error;
        if (typeof value !== 'string') throw changedMeanwhile();
      }
      // The editor stays open until the new version is shown, so that the next edit cannot start from the old one.
      await this.load();
      if (isWritten) this.draft.value = null;
      else if (this.readFault.value === null) this.showConflict();
    });
    return isWritten;
  }

  async #read(): Promise<Snapshot | null> {
    const entry = await readEntry(this.key, this.#mostBytes, this.#end.signal);
    return entry && { ...entry, facts: await readFacts(this.key, this.#end.signal) };
  }

  async #try(task: () => Promise<void>): Promise<void> {
    this.isBusy.value = true;
    this.fault.value = null;
    try {
      await task();
    } catch (error) {
      if (!this.#end.signal.aborted) this.fault.value = error;
    }
    this.isBusy.value = false;
  }
}

const changedMeanwhile = (): KvraftError =>
  new KvraftError('VERSION_MISMATCH', 'the key was changed by another client');

/** A write replaces the key's TTL, so send the remaining TTL unless the user has entered a new one. */
function ttlOf({ ttl, seen }: Draft): string | null {
  if (ttl.trim() !== '') return ttl.trim();
  if (seen === null || seen.expiresAt === null) return null;
  return String(Math.max(1, Math.ceil((seen.expiresAt - Date.now()) / 1_000)));
}
