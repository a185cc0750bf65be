import type { KvReads } from '#dist/service/kv-reader.js';
import type { Watcher, WatchHub } from '#dist/service/watch-hub.js';

/** A watch that nothing happens to, and that counts how often its server looks at it all the same. */
export class IdleWatch implements Watcher {
  readonly prefixes: readonly string[];
  readonly #from: number;
  readonly #reads: KvReads;
  readonly #hub: WatchHub;
  next: number;
  looks = 0;

  constructor(prefix: string, reads: KvReads, hub: WatchHub) {
    this.prefixes = [prefix];
    this.#reads = reads;
    this.#hub = hub;
    this.#from = reads.version + 1;
    this.next = this.#from;
    hub.add(this);
  }

  /** Whoever asks is about to find out whether the watch is to be told something. */
  get from(): number {
    this.looks++;
    return this.#from;
  }

  look(): void {
    this.looks++;
    this.next = this.#reads.version + 1;
    this.#hub.add(this);
  }
}
