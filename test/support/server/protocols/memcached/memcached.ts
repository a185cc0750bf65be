import { memcachedLimits } from '#dist/server/protocols/memcached/wire/memcached-requests.js';
import { Admission } from '#dist/server/listeners/admission.js';
import type { ClientConnection } from '#dist/server/listeners/client-connection.js';
import {
  connectMemcached,
  type MemcachedConnectionSetup,
} from '#dist/server/protocols/memcached/memcached-connection.js';
import { MemcachedStats } from '#dist/server/protocols/memcached/memcached-stats.js';
import { requestSettings } from '#dist/server/service/effective-settings.js';
import { MachineService } from '../../service/machine-service.ts';
import { FakeStream, ManualClock } from '../text/connection.ts';

/** A memcached connection to a state machine that responds only when the test triggers it. */
export class MemcachedBench {
  readonly clock = new ManualClock();
  readonly service = new MachineService();
  readonly stream = new FakeStream();
  readonly connection: ClientConnection;
  readonly admission: Admission;
  /** The wall clock time. */
  wallMs = 1_700_000_000_000;

  constructor(changes: Partial<MemcachedConnectionSetup> = {}) {
    this.clock.wallMs = () => this.wallMs;
    this.admission = changes.admission ?? new Admission({ clock: this.clock });
    const setup = {
      service: this.service,
      clock: this.clock,
      admission: this.admission,
      settings: requestSettings(),
      requestLimits: memcachedLimits,
      stats: new MemcachedStats({
        general: () => [['pid', 7]],
        settings: () => [],
        evictions: () => 0,
        items: () => 3,
      }),
      inFlightBytesMax: 100_000,
      unsentBytesMax: 10_000,
      ...changes,
    };
    this.connection = connectMemcached(setup, this.stream);
    this.admission.join(this.connection);
  }

  send(...chunks: readonly string[]): void {
    for (const part of chunks) this.connection.received(Buffer.from(part, 'latin1'));
  }

  /** Completes all pending requests, and returns what the client received since the last call. */
  settle(): string {
    while (!this.service.isIdle) this.service.finishOne();
    return this.stream.take();
  }

  ask(request: string): string {
    this.send(request);
    return this.settle();
  }
}
