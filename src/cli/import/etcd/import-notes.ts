import { bufferOf } from '../../../base/buffer-of.ts';
import { KvraftError } from '../../../base/errors.ts';
import { prefixEnd } from '../../../kv/range.ts';
import { bytesOf, textOf } from '../../../protocols/etcd/kv/key-ranges.ts';
import { LOAD_PREFIX } from '../../../wire/own-keys.ts';
import type { EtcdClient } from './etcd-client.ts';
import type { Landmark } from './landmarks.ts';

/** How long the progress record of an import is kept. */
const NOTE_TTL_S = 7 * 86_400;
/** How often a running import renews the record's TTL. */
const RENEW_MS = 3_600_000;

/** The progress record of an import, stored as JSON. */
export interface Note {
  /** An etcd revision. All imported data is at least this recent. */
  readonly revision: number;
  /** True if all keys at that revision were copied, and false if the initial copy is incomplete. */
  readonly isWhole: boolean;
  /** A sample of etcd's keys at that revision, which identifies the etcd cluster. See `Landmarks`. */
  readonly landmarks: readonly Landmark[];
}

/**
 * Stores an import's progress in kvraft, with one record per imported prefix. A later import uses the records
 * to distinguish keys that migrated clients deleted in kvraft from keys that are new in etcd.
 */
export class ImportNotes {
  readonly #target: Pick<EtcdClient, 'ask'>;
  /** The key prefix of all records for this etcd. The imported prefix is appended to it. */
  readonly #begin: string;
  readonly #prefix: string;
  #lease = { id: 0n, sinceMs: -Infinity };
  #noted = '';
  /**
   * Why progress cannot be recorded, or null. A user who imports one prefix may lack permission to write other keys.
   */
  refusal: string | null = null;

  /** `source` is the etcd cluster ID. `prefix` is a latin1 string. */
  constructor(target: Pick<EtcdClient, 'ask'>, source: number, prefix: string) {
    this.#target = target;
    this.#begin = `${LOAD_PREFIX}etcd-${source}/`;
    this.#prefix = prefix;
  }

  /** Returns the records of imports that covered the whole prefix, most advanced first. */
  async read(): Promise<Note[]> {
    const range = { key: bytesOf(this.#begin), range_end: bytesOf(prefixEnd(this.#begin) ?? '\0') };
    const kvs = await this.#allowed(
      async () => (await this.#target.ask('etcdserverpb.KV', 'Range', range)).kvs,
    );
    return (kvs ?? [])
      .filter(({ key }) => this.#prefix.startsWith(textOf(key).slice(this.#begin.length)))
      .flatMap(({ value }) => parseNote(value) ?? [])
      .sort((a, b) => Number(b.isWhole) - Number(a.isWhole) || b.revision - a.revision);
  }

  async write(note: Note): Promise<void> {
    const isOld = Date.now() - this.#lease.sinceMs >= RENEW_MS;
    const text = JSON.stringify(note);
    if ((text === this.#noted && !isOld) || this.refusal !== null) return;
    await this.#allowed(async () => {
      if (isOld) {
        const { ID: id } = await this.#target.ask('etcdserverpb.Lease', 'LeaseGrant', { TTL: NOTE_TTL_S });
        this.#lease = { id, sinceMs: Date.now() };
        this.#noted = '';
      }
      const [key, value] = [bytesOf(this.#begin + this.#prefix), Buffer.from(text)];
      await this.#target.ask('etcdserverpb.KV', 'Put', { key, value, lease: this.#lease.id });
      this.#noted = text;
    });
  }

  async #allowed<T>(ask: () => Promise<T>): Promise<T | null> {
    try {
      return await ask();
    } catch (error) {
      if (!(error instanceof KvraftError && error.code === 'INVALID_ARGUMENT')) throw error;
      this.refusal = error.message;
      return null;
    }
  }
}

/** Returns null if the value is not a valid progress record. */
function parseNote(value: Uint8Array): Note | null {
  try {
    const note = JSON.parse(bufferOf(value).toString()) as Note;
    const fits =
      Number.isSafeInteger(note.revision) && note.landmarks.every(([key]) => typeof key === 'string');
    return fits ? note : null;
  } catch {
    return null;
  }
}
