import { signal, type Signal } from '@preact/signals';
import { Refusal } from '../api/ask.ts';
import { deleteKey, readEntry, readFacts, writeValue, type Entry, type Facts } from '../api/keys.ts';
import { textOf } from './kinds.ts';

/** So much of a value is shown unless somebody wants all of it. */
const PART_BYTES = 256 * 1_024;

/** What somebody has typed in the place of a value. */
export interface Draft {
  readonly text: string;
  /** Empty: what the key has left. */
  readonly ttl: string;
  /** The entry that it began with; null: there was none. */
  readonly seen: Entry | null;
}

/** Somebody else has written the key since the draft was begun. */
export interface Conflict {
  readonly draft: Draft;
  /** Null: he has deleted it. */
  readonly theirs: Entry | null;
}

/** One key that is looked at, and perhaps changed. */
export class OpenKey {
  readonly key: string;
  /** Undefined: not known yet; null: there is no such key. */
  readonly entry: Signal<Entry | null | undefined> = signal(undefined);
  readonly facts = signal<Facts | null>(null);
  readonly fault = signal<unknown>(null);
  readonly draft = signal<Draft | null>(null);
  readonly conflict = signal<Conflict | null>(null);
  /** Somebody else has changed the key since the draft was begun. */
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

  /** Nobody has pressed anything for it, so it keeps no button from being pressed. */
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

  /** Somebody has changed the key, perhaps this page. */
  heard(version: number): void {
    const { draft } = this;
    if (draft.value === null) void this.load();
    else if (version > (draft.value.seen?.version ?? 0) && !this.isBusy.value) this.isOutdated.value = true;
  }

  /** Shows what has changed before the draft is saved. */
  meet(): Promise<void> {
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

  /** Resolves with whether it was written; if somebody was faster, there is a conflict now. */
  async save(): Promise<boolean> {
    const draft = this.draft.value;
    if (draft === null) return false;
    return this.#write(draft.text, draft);
  }

  /** Puts a file in the place of the value. */
  replace(file: Blob): Promise<boolean> {
    return this.#write(file, { text: '', ttl: '', seen: this.entry.value ?? null });
  }

  /** Gives the key what it had before, or what a deleted one had. */
  restore(bytes: Uint8Array<ArrayBuffer>): Promise<boolean> {
    return this.replace(new Blob([bytes]));
  }

  /** Goes on with another text, on top of what the other one wrote. */
  settle(text: string | null): void {
    const conflict = this.conflict.value;
    if (conflict === null) return;
    this.entry.value = conflict.theirs;
    this.draft.value = text === null ? null : { ...conflict.draft, text, seen: conflict.theirs };
    this.conflict.value = null;
    this.isOutdated.value = false;
  }

  /** Resolves with whether it is gone. */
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
        if (!(error instanceof Refusal) || error.status !== 412) throw error;
        if (typeof value === 'string') this.conflict.value = { draft, theirs: await this.#read() };
        else
          throw new Refusal(412, {
            message: 'somebody else has changed the key meanwhile',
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

/** A write gives the key another time to live; so what is left of the old one goes with it. */
function ttlOf({ ttl, seen }: Draft): string | null {
  if (ttl.trim() !== '') return ttl.trim();
  if (seen === null || seen.expiresAt === null) return null;
  return String(Math.max(1, Math.ceil((seen.expiresAt - Date.now()) / 1_000)));
}
