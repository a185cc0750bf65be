import { bytesOf, textOf } from '../../base/byte-strings.ts';
import { bufferOf } from '../../base/buffer-of.ts';
import { messageOf } from '../../common/errors.ts';
import { IMPORT_LEASE, LOAD_PREFIX } from '../../api/export/own-keys.ts';
import { refusalOf, unlessRefused, type EtcdClient } from './etcd-client.ts';
import { rangeOfPrefix } from './etcd-keys.ts';
import type { Landmark } from './landmarks.ts';

/** How long the progress records are kept after the last import. */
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
  #renewedMs = -Infinity;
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
    const range = rangeOfPrefix(this.#begin);
    const kvs = await this.#allowed(
      async () => (await this.#target.ask('etcdserverpb.KV', 'Range', range)).kvs,
    );
    return (kvs ?? [])
      .filter(({ key }) => this.#prefix.startsWith(textOf(key).slice(this.#begin.length)))
      .flatMap(({ value }) => parseNote(value) ?? [])
      .sort((a, b) => Number(b.isWhole) - Number(a.isWhole) || b.revision - a.revision);
  }

  async write(note: Note): Promise<void> {
    const isOld = Date.now() - this.#renewedMs >= RENEW_MS;
    const text = JSON.stringify(note);
    if ((text === this.#noted && !isOld) || this.refusal !== null) return;
    await this.#allowed(async () => {
      if (isOld) {
        const lease = { ID: IMPORT_LEASE, TTL: NOTE_TTL_S, kvraft_shared: true };
        const grant = this.#target.ask('etcdserverpb.Lease', 'LeaseGrant', lease);
        if ((await unlessRefused(grant, /already exists/)) === null)
          await this.#target.ask('etcdserverpb.Lease', 'LeaseKeepAlive', { ID: IMPORT_LEASE });
        this.#renewedMs = Date.now();
      }
      const [key, value] = [bytesOf(this.#begin + this.#prefix), Buffer.from(text)];
      await this.#target.ask('etcdserverpb.KV', 'Put', { key, value, lease: IMPORT_LEASE });
      this.#noted = text;
    });
  }

  async #allowed<T>(ask: () => Promise<T>): Promise<T | null> {
    try {
      return await ask();
    } catch (error) {
      if (refusalOf(error) === null) throw error;
      this.refusal = messageOf(error);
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
