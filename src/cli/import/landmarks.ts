import { crc32 } from 'node:zlib';
import { KvraftError } from '../../base/errors.ts';
import { bytesOf, textOf } from '../../protocols/etcd/kv/key-ranges.ts';
import type { EtcdClient } from './etcd-client.ts';

/** A key, one character for each byte, and the revision at which etcd created it. */
export type Landmark = readonly [key: string, created: number];

/** Enough that not all of them are deleted between two imports. */
const LANDMARKS_MAX = 16;

/**
 * Some keys of an etcd by which it is known again. The id of its cluster is not enough: it comes from addresses and names, so an etcd that was
 * built anew has the same one, with revisions that mean something else.
 */
export class Landmarks {
  /** Those with the lowest checksums are kept, wherever they stand among all keys. */
  readonly #marks = new Map<string, { readonly created: number; readonly rank: number }>();

  get all(): Landmark[] {
    return [...this.#marks].map(([key, { created }]) => [key, created]);
  }

  /** `created`: 0 where the key is gone, or will go with a lease. */
  note(key: Uint8Array, created: number): void {
    const marks = this.#marks;
    if (created === 0) return void marks.delete(textOf(key));
    marks.set(textOf(key), { created, rank: crc32(key) });
    if (marks.size <= LANDMARKS_MAX) return;
    const [highest] = [...marks].reduce((a, b) => (b[1].rank > a[1].rank ? b : a));
    marks.delete(highest);
  }
}

/** Whether this is the etcd that had these keys at that revision: one of them is still there, and none is of another past. */
export async function isSameEtcd(
  source: Pick<EtcdClient, 'ask'>,
  revision: number,
  landmarks: readonly Landmark[],
): Promise<boolean> {
  let isKnown = false;
  for (const [key, created] of landmarks) {
    try {
      const { header, kvs } = await source.ask('etcdserverpb.KV', 'Range', {
        key: bytesOf(key),
        keys_only: true,
      });
      const found = kvs[0]?.create_revision ?? Infinity;
      if ((header?.revision ?? 0) < revision || (found !== created && found <= revision)) return false;
      isKnown ||= found === created;
    } catch (error) {
      // Whoever copies a part may have no right to read the others.
      if (!(error instanceof KvraftError && error.code === 'INVALID_ARGUMENT')) throw error;
    }
  }
  return isKnown;
}
