import { textOf } from '../../base/byte-strings.ts';
import { isHidden } from '../../api/export/own-keys.ts';
import type { EtcdClient } from './etcd-client.ts';
import { pagesOf, type Kv } from './etcd-keys.ts';
import { KeyNames } from '../key-names.ts';

/**
 * Finds keys that exist in kvraft but not in etcd. Keys that etcd deleted after an earlier import look the
 * same as keys written by kvraft clients, so they are deleted only on request.
 */
export class OtherKeys {
  /** The keys found, excluding those that changed before they could be deleted. */
  readonly names = new KeyNames();
  readonly #target: EtcdClient;
  readonly #prefix: string;
  readonly #deletes: boolean;

  constructor(
    target: EtcdClient,
    { prefix, deletes }: { readonly prefix: string; readonly deletes: boolean },
  ) {
    this.#target = target;
    this.#prefix = prefix;
    this.#deletes = deletes;
  }

  /** Checks one range. `known` holds all of etcd's keys from `key` up to `range_end`. */
  async checkRange(key: Uint8Array, range_end: Uint8Array, known: readonly Kv[]): Promise<void> {
    const names = new Set(known.map((kv) => textOf(kv.key)));
    for await (const { kvs } of pagesOf(this.#target, { key, range_end, keys_only: true })) {
      const others = kvs.filter(
        (kv) => !names.has(textOf(kv.key)) && !isHidden(textOf(kv.key), this.#prefix),
      );
      const areNoted = await Promise.all(others.map((kv) => this.#settle(kv)));
      for (const [i, { key: name }] of others.entries()) {
        if (areNoted[i] === true) this.names.add(name);
      }
    }
  }

  /** Deletes the key if deletion was requested. Returns false if the key was kept because it changed concurrently. */
  async #settle({ key, mod_revision }: Kv): Promise<boolean> {
    if (!this.#deletes) return true;
    const isSame = { target: 'MOD', result: 'EQUAL', key, mod_revision } as const;
    const request = { compare: [isSame], success: [{ request_delete_range: { key } }] };
    return (await this.#target.ask('etcdserverpb.KV', 'Txn', request)).succeeded;
  }
}
