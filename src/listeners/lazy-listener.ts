import type { Listener } from './listener.ts';

/** A listener that loads its modules on start, because most servers do not need them. */
export class LazyListener implements Listener {
  readonly #load: () => Promise<Listener>;
  #listener: Listener | null = null;

  constructor(load: () => Promise<Listener>) {
    this.#load = load;
  }

  get connections(): number {
    return this.#listener?.connections ?? 0;
  }

  get port(): number {
    return this.#listener?.port ?? 0;
  }

  async start(): Promise<void> {
    const listener = await this.#load();
    await listener.start();
    this.#listener = listener;
  }

  stop(done: () => void): void {
    if (this.#listener === null) done();
    else this.#listener.stop(done);
  }
}
