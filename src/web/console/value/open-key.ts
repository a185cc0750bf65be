import { signal, type Signal } from '@preact/signals';
import { ApiError } from '../api/request.ts';
import { deleteKey, readEntry, readFacts, writeValue, type Entry, type Facts } from '../api/keys.ts';
import { textOf } from './kinds.ts';

/** Values are truncated to this size until the user loads the rest. */
const PART_BYTES = 256 * 1_024;

/** An unsaved edit of a value. */
export interface Draft {
  readonly text: string;
  /** The new TTL, or empty to keep the remaining TTL. */
  readonly ttl: string;
  /** The entry that the edit is based on, or null if the key did not exist. */
  readonly seen: Entry | null;
}

/** A concurrent write that happened after the edit began. */
export interface Conflict {
  readonly draft: Draft;
  /** The current entry, or null if the key was deleted. */
  readonly theirs: Entry | null;
}

/** The state of the key that is being viewed or edited. */
export class OpenKey {
  readonly key: string;
  /** Undefined while loading, and null if the key does not exist. */
  readonly entry: Signal<Entry | null | undefined> = signal(undefined);
  readonly facts = signal<Facts | null>(null);
  readonly fault = signal<unknown>(null);
  readonly draft = signal<Draft | null>(null);
  readonly conflict = signal<Conflict | null>(null);
  /** True if another client has changed the key since the edit began. */
  readonly isOutdated = signal(false);
  readonly isBusy = signal(false);
  readonly #end = new AbortController();
  #mostBytes = PART_BYTES;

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
  async load(): Promise<void> {
    try {
      await this.#load();
    } catch (error) {
      if (!this.#end.signal.aborted) this.fault.value = error;
    }
  }

  loadAll(): Promise<void> {
    this.#mostBytes = Infinity;
    return this.#try(() => this.#load());
  }

  /** Called when the key changes, including through this page. */
  onChanged(version: number): void {
    const { draft } = this;
    if (draft.value === null) void this.load();
    else if (version > (draft.value.seen?.version ?? 0) && !this.isBusy.value) this.isOutdated.value = true;
  }

  /** Shows the concurrent change before the user tries to save. */
  showConflict(): Promise<void> {
    return this.#try(async () => {
      if (this.draft.value !== null)
        this.conflict.value = { draft: this.draft.value, theirs: await this.#read() };
    });
  }

  edit(): void {
    this.isOutdated.value = false;
    const entry = this.entry.value ?? null;
    const text = entry === null ? '' : (textOf(entry.bytes, true) ?? '');
    this.draft.value = { text, ttl: '', seen: entry };
  }

  /** Resolves to true if the draft was saved. Sets `conflict` if the key was changed concurrently. */
  async save(): Promise<boolean> {
    const draft = this.draft.value;
    if (draft === null) return false;
    return this.#write(draft.text, draft);
  }

  /** Replaces the value with the contents of a file. */
  replace(file: Blob): Promise<boolean> {
    return this.#write(file, { text: '', ttl: '', seen: this.entry.value ?? null });
  }

  /** Writes an earlier value back, recreating the key if it was deleted. */
  restore(bytes: Uint8Array<ArrayBuffer>): Promise<boolean> {
    return this.replace(new Blob([bytes]));
  }

  /** Resolves the conflict by continuing the edit with `text` on top of the newer version. Null discards the edit. */
  settle(text: string | null): void {
    const conflict = this.conflict.value;
    if (conflict === null) return;
    this.entry.value = conflict.theirs;
    this.draft.value = text === null ? null : { ...conflict.draft, text, seen: conflict.theirs };
    this.conflict.value = null;
    this.isOutdated.value = false;
  }

  /** Resolves to true if the key was deleted. */
  async remove(): Promise<boolean> {
    const entry = this.entry.value;
    let isGone = false;
    await this.#try(async () => {
      if (entry != null) await deleteKey(this.key, entry.version);
      this.entry.value = null;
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
          lease: this.facts.value?.lease ?? null,
        });
        isWritten = true;
        this.draft.value = null;
      } catch (error) {
        if (!(error instanceof ApiError) || error.status !== 412) throw error;
        if (typeof value === 'string') this.conflict.value = { draft, theirs: await this.#read() };
        else
          throw new ApiError(412, {
            message: 'the key was changed by another client',
            outcome: 'not-applied',
          });
      }
      this.entry.value = await this.#read();
    });
    return isWritten;
  }

  async #load(): Promise<void> {
    this.fault.value = null;
    this.entry.value = await this.#read();
    this.facts.value = await readFacts(this.key, this.#end.signal);
  }

  #read(): Promise<Entry | null> {
    return readEntry(this.key, this.#mostBytes, this.#end.signal);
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

/** A write replaces the key's TTL, so send the remaining TTL unless the user has entered a new one. */
function ttlOf({ ttl, seen }: Draft): string | null {
  if (ttl.trim() !== '') return ttl.trim();
  if (seen === null || seen.expiresAt === null) return null;
  return String(Math.max(1, Math.ceil((seen.expiresAt - Date.now()) / 1_000)));
}
