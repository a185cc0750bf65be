import { bufferOf } from '../../base/buffer-of.ts';
import { KvraftError } from '../../base/errors.ts';
import { prefixEnd } from '../../kv/range.ts';
import { bytesOf, textOf } from '../../protocols/etcd/kv/key-ranges.ts';
import { LOAD_PREFIX } from '../client/own-keys.ts';
import type { EtcdClient } from './etcd-client.ts';
import type { Landmark } from './landmarks.ts';

/** How long it is remembered that there was an import. */
const NOTE_TTL_S = 7 * 86_400;
/** That time begins anew so often while the import runs. */
const RENEW_MS = 3_600_000;

/** How far an import has come. It is stored as JSON. */
export interface Note {
  /** Of etcd: nothing that the import has brought is older. */
  readonly revision: number;
  /** kvraft has had all that was there at that revision; else the first copy has only begun. */
  readonly isWhole: boolean;
  /** As they were then. */
  readonly landmarks: readonly Landmark[];
}

/**
 * Notes in kvraft how far it has repeated what happened in an etcd, one for each prefix that was copied. A later import tells by them what
 * clients that have moved deleted here from what is new in etcd.
 */
export class ImportNotes {
  readonly #target: Pick<EtcdClient, 'ask'>;
  /** What all notes on this etcd begin with; behind it comes the prefix. */
  readonly #begin: string;
  readonly #prefix: string;
  #lease = { id: 0n, sinceMs: -Infinity };
  #noted = '';
  /** Why nothing can be noted: whoever copies a part may have no right to write anything else. */
  refusal: string | null = null;

  /** `source`: the id of the etcd's cluster. `prefix`: one character for each byte. */
  constructor(target: Pick<EtcdClient, 'ask'>, source: number, prefix: string) {
    this.#target = target;
    this.#begin = `${LOAD_PREFIX}etcd-${source}/`;
    this.#prefix = prefix;
  }

  /** Of imports that were about all of the prefix, the one that came furthest first. */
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

/** Null: somebody else has written that. */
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
