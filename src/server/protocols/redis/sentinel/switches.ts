/**
 * Publishes `+switch-master`. ioredis closes for good if this event arrives while it asks a Sentinel for the master, and it does that
 * as soon as the former master closes its connection. It therefore gets the event when it has had time to reconnect, which ends the
 * subscription, or when the former master proves to be silent.
 */
import { mayBeIoredis, type SentinelEvent } from './events.ts';

/** By default, ioredis waits up to two seconds between two attempts to reconnect. */
const IOREDIS_RECONNECT_MS = 2_500;
/** A probe without a result after this long has timed out, so the server's clients have not been disconnected either. */
export const SILENT_MS_MIN = 500;

/** An event that ioredis has not received yet. */
interface HeldSwitch<Server> {
  readonly former: Server;
  readonly atMs: number;
  readonly event: SentinelEvent;
}

/** `Server` identifies a former master. Times are monotonic. */
export class Switches<Server> {
  readonly #deliver: (event: SentinelEvent) => void;
  /** Oldest first. */
  readonly #held: HeldSwitch<Server>[] = [];

  constructor(deliver: (event: SentinelEvent) => void) {
    this.#deliver = deliver;
  }

  publish(former: Server, event: SentinelEvent, atMs: number): void {
    this.#deliver(event.restrictedTo((client) => !mayBeIoredis(client)));
    const held = event.restrictedTo((client) => mayBeIoredis(client) && client.sinceMs <= atMs);
    this.#held.push({ former, atMs, event: held });
  }

  /** Must be called regularly. */
  tick(nowMs: number): void {
    this.#release(({ atMs }) => nowMs - atMs >= IOREDIS_RECONNECT_MS);
  }

  provedSilent(server: Server): void {
    this.#release(({ former }) => former === server);
  }

  /** Delivers the held events in order, up to the last one that is due. */
  #release(isDue: (held: HeldSwitch<Server>) => boolean): void {
    for (const { event } of this.#held.splice(0, this.#held.findLastIndex(isDue) + 1)) this.#deliver(event);
  }
}
