import type { Timer } from '../../../base/clock.ts';
import type { Listener } from '../../listeners/listener.ts';
import { SocketListener, type ListenerOptions } from '../../listeners/socket-listener.ts';
import type { RedisSetup } from './redis-client.ts';
import { RedisConnection } from './redis-connection.ts';
import { startTicks, withMonitor } from './redis-setup.ts';

/** Serves the Redis protocol on one port. */
export class RedisListener extends SocketListener implements Listener {
  readonly #setup: RedisSetup;
  #ticks: Timer | null = null;

  constructor(options: ListenerOptions & Omit<RedisSetup, 'monitor'>) {
    const setup = withMonitor(options);
    super({
      ...options,
      connect: (stream) => new RedisConnection(setup, stream),
      refusal: Buffer.from('-ERR max number of clients reached\r\n'),
    });
    this.#setup = setup;
  }

  override async start(): Promise<void> {
    await super.start();
    this.#ticks = startTicks(this.#setup);
  }

  override stop(done: () => void): void {
    this.#ticks?.cancel();
    super.stop(done);
  }
}
