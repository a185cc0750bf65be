import { crc32 } from 'node:zlib';
import { KvraftError } from '../../../base/errors.ts';
import type { Call } from '../calls.ts';
import { revisionOf, type EtcdBackend, type Header } from '../etcd-backend.ts';
import type { Scan } from '../../../service/kv-service.ts';

interface HashAnswer {
  readonly header?: Header;
  readonly hash: number;
  readonly compact_revision: number;
}

/** The limits on keys and bytes read in one event-loop iteration. */
const PAGE = { limit: 1_000, bytesMax: 1024 * 1024 } as const;

/** Computes a hash of all keys at one version, which is the same on all servers. */
export class HashRun {
  readonly #backend: EtcdBackend;
  readonly #scan: Scan;
  readonly #call: Call<HashAnswer>;
  readonly #version: number;
  readonly #header: Header;
  #hash = 0;
  #start = '';

  /** `version` is the version at which the keys are read. */
  constructor(backend: EtcdBackend, scan: Scan, call: Call<HashAnswer>, version: number) {
    this.#backend = backend;
    this.#scan = scan;
    this.#call = call;
    this.#version = version;
    this.#header = backend.header();
  }

  next(): void {
    const { service, clock } = this.#backend;
    try {
      const query = { start: this.#start, end: null, ...PAGE };
      const { entries, next } = this.#scan.page(query, { at: this.#version });
      for (const { key, record } of entries) {
        const head = `${key.length} ${record.version} ${record.value.length} `;
        this.#hash = crc32(record.value, crc32(Buffer.from(head + key, 'latin1'), this.#hash));
      }
      if (next !== null) {
        this.#start = next;
        return clock.nextTurn(() => this.#call.principal.guard.run(() => this.next()));
      }
      this.#call.answer({
        header: this.#header,
        hash: this.#hash,
        compact_revision: revisionOf(service.store.oldestVersion),
      });
    } catch (error) {
      if (!(error instanceof KvraftError)) throw error;
      this.#call.fail(error);
    }
  }
}
