import { crc32 } from 'node:zlib';
import { bytesOf, textOf } from '../../base/byte-strings.ts';
import { KvraftError } from '../../common/errors.ts';
import { refusalOf, unlessRefused, type EtcdClient } from './etcd-client.ts';

/** A key, as a latin1 string, and the revision at which etcd created it. */
export type Landmark = readonly [key: string, created: number];

/** Enough landmarks that some are likely to survive between two imports. */
const LANDMARKS_MAX = 16;

/**
 * A sample of keys that identifies an etcd cluster. The cluster ID is not enough: it is derived from
 * addresses and names, so a recreated cluster has the same ID but unrelated revisions.
 */
export class Landmarks {
  /** Keeps the keys with the lowest checksums, which spreads the sample over the key space. */
  readonly #marks = new Map<string, { readonly created: number; readonly rank: number }>();

  get all(): Landmark[] {
    return [...this.#marks].map(([key, { created }]) => [key, created]);
  }

  /** Records a key. Pass 0 for `created` if the key was deleted or has a lease. */
  note(key: Uint8Array, created: number): void {
    const marks = this.#marks;
    if (created === 0) return void marks.delete(textOf(key));
    marks.set(textOf(key), { created, rank: crc32(key) });
    if (marks.size <= LANDMARKS_MAX) return;
    const [highest] = [...marks].reduce((a, b) => (b[1].rank > a[1].rank ? b : a));
    marks.delete(highest);
  }
}

export const replacedEtcd = (): KvraftError =>
  new KvraftError(
    'ABORTED',
    'etcd has been restored or replaced, and lacks changes that were already copied. kvraft keeps them: ' +
      'to discard them, run the import again with --existing replace --delete-others',
  );

/** Throws if etcd has not reached the revision, or had other keys at it. After a compaction, it cannot check the keys. */
export async function requireHistory(
  source: Pick<EtcdClient, 'ask'>,
  { revision, landmarks }: { readonly revision: number; readonly landmarks: readonly Landmark[] },
): Promise<void> {
  for (const [key, created] of landmarks) {
    const request = source.ask('etcdserverpb.KV', 'Range', { key: bytesOf(key), keys_only: true, revision });
    const response = await unlessRefused(request, /compacted/).catch((error: unknown) => {
      throw refusalOf(error)?.message.includes('future revision') === true ? replacedEtcd() : error;
    });
    if (response === null) return;
    if (response.kvs[0]?.create_revision !== created) throw replacedEtcd();
  }
}

/**
 * True if the source is the etcd that had these landmarks at that revision: at least one still exists, and
 * none has a conflicting history.
 */
export async function isSameEtcd(
  source: Pick<EtcdClient, 'ask'>,
  revision: number,
  landmarks: readonly Landmark[],
): Promise<boolean> {
  let isKnown = false;
  for (const [key, created] of landmarks) {
    // A user who imports one prefix may lack permission to read the other landmarks.
    const range = { key: bytesOf(key), keys_only: true };
    const response = await unlessRefused(source.ask('etcdserverpb.KV', 'Range', range));
    if (response === null) continue;
    const found = response.kvs[0]?.create_revision ?? Infinity;
    if ((response.header?.revision ?? 0) < revision || (found !== created && found <= revision)) return false;
    isKnown ||= found === created;
  }
  return isKnown;
}
