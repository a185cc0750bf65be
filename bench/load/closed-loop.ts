import type { LoadConnection } from './connection.ts';
import type { ClosedLoopJob } from './job.ts';
import { Load } from './load.ts';

/** Keeps `depth` requests in flight on every connection: each reply triggers the next request. */
export class ClosedLoop extends Load<ClosedLoopJob> {
  #timer: NodeJS.Timeout | undefined;

  protected override begin(): void {
    for (const connection of this.connections) this.refill(connection);
    this.#timer = setTimeout(() => this.#measure(), this.job.warmUpMs);
  }

  protected override refill(connection: LoadConnection): void {
    const nowMs = performance.now();
    while (connection.freeSlots > 0) this.send(connection, this.drawKey(), nowMs);
    connection.send();
  }

  protected override stopped(): void {
    clearTimeout(this.#timer);
  }

  #measure(): void {
    this.meter.start(performance.now());
    this.#timer = setTimeout(() => {
      this.meter.stop(performance.now());
      this.end();
    }, this.job.measureMs);
  }
}

/** Each client has a read connection and a write connection, and sends its next request on a random one of them. */
export class MixedLoop extends ClosedLoop {
  protected override refill(connection: LoadConnection): void {
    const other = this.connections[connection.index ^ 1] ?? connection;
    if (connection.inFlight + other.inFlight === 0) super.refill(this.prng.chance(0.5) ? connection : other);
  }
}
