import type { Clock, Timer } from '../../../base/clock.ts';
import type { CacheOwner } from './tracker.ts';

const DRAIN_CHECK_EVERY_MS = 5;

export const clientActions = ['list', 'kill', 'unblock', 'unblock-with-error'] as const;

/** What CLIENT LIST, KILL or UNBLOCK asks of each server. It applies to the clients that match all filters. */
export interface ClientsRequest {
  readonly action: (typeof clientActions)[number];
  /** An empty list matches all clients. */
  readonly ids: readonly number[];
  readonly user?: string | undefined;
  readonly type?: string | undefined;
  readonly address?: string | undefined;
}

/** A connection to a Redis port. */
export interface ListedClient extends CacheOwner {
  /** Unique among the connections of all servers. */
  readonly id: number;
  readonly type: 'normal' | 'pubsub';
  readonly isWatching: boolean;
  /** The client's address and port. */
  readonly address: string;
  /**
   * Closes a connection that has been idle since before this monotonic time. Must be called regularly. As in Redis, a client that waits
   * for a reply or for messages is not idle.
   */
  closeIfIdle(sinceMs: number): void;
  /** Closes the connection if Redis would, because its user has been deleted or has lost a subscribed channel. */
  closeIfRevoked(): void;
  /** Answers the commands that have arrived, and then closes the connection. */
  stop(): void;
  /** The client's line in CLIENT LIST. */
  describe(): string;
  /** Returns false if the client is not blocked. */
  unblock(withError: boolean): boolean;
}

/** The effect of CLIENT PAUSE. */
export interface Pause {
  readonly includesReads: boolean;
  readonly endMs: number;
  /** Also resolves when another pause has replaced this one. */
  readonly ended: Promise<void>;
}

/** The connections to all Redis ports of one server. */
export class RedisClients {
  readonly connected = new Set<ListedClient>();
  /** The number of connections since the server started. */
  accepted = 0;
  /** While this is true, new connections are closed. */
  isDraining = false;
  pause: Pause | null = null;
  #endPause: { readonly timer: Timer; readonly resolve: () => void } | null = null;
  #isCheckDue = false;

  /** As in Redis, a second pause never shortens or relaxes the first. */
  pauseFor(durationMs: number, includesReads: boolean, clock: Clock): void {
    const nowMs = clock.monotonicMs();
    const endMs = Math.max(nowMs + durationMs, this.pause?.endMs ?? 0);
    const facts = { endMs, includesReads: includesReads || this.pause?.includesReads === true };
    this.unpause();
    const timer = clock.setTimer(endMs - nowMs, () => this.unpause());
    this.pause = { ended: new Promise((resolve) => (this.#endPause = { timer, resolve })), ...facts };
  }

  unpause(): void {
    this.#endPause?.timer.cancel();
    this.#endPause?.resolve();
    this.pause = this.#endPause = null;
  }

  /** Stops all connections but one, and calls back once they are closed. Those that take longer than `waitMsMax` get no more replies. */
  drain(exceptId: number | undefined, clock: Clock, waitMsMax: number, done: () => void): void {
    const others = (): ListedClient[] => [...this.connected].filter(({ id }) => id !== exceptId);
    const endMs = clock.monotonicMs() + waitMsMax;
    const check = (): void => {
      if (others().length > 0 && clock.monotonicMs() < endMs)
        return void clock.setTimer(DRAIN_CHECK_EVERY_MS, check);
      for (const client of others()) client.principal.guard.run(() => client.kill());
      done();
    };
    this.isDraining = true;
    for (const client of others()) client.principal.guard.run(() => client.stop());
    check();
  }

  /** Call this when users or roles have changed. It waits for the end of the entry that is being applied. */
  closeRevoked(clock: Pick<Clock, 'defer'>): void {
    if (this.#isCheckDue || this.connected.size === 0) return;
    this.#isCheckDue = true;
    clock.defer(() => {
      this.#isCheckDue = false;
      for (const client of this.connected) client.principal.guard.run(() => client.closeIfRevoked());
    });
  }

  closeIdle(sinceMs: number): void {
    for (const client of this.connected) client.principal.guard.run(() => client.closeIfIdle(sinceMs));
  }

  /** Returns one line for each client that the request has listed, closed or unblocked. */
  run({ action, ids, type, user, address }: ClientsRequest): string[] {
    const wanted = new Set(ids);
    const lines: string[] = [];
    for (const client of [...this.connected]) {
      if (wanted.size > 0 && !wanted.has(client.id)) continue;
      if ((type ?? client.type) !== client.type || (address ?? client.address) !== client.address) continue;
      if (user !== undefined && user !== client.principal.user) continue;
      client.principal.guard.run(() => {
        if (action === 'kill') client.kill();
        else if (action !== 'list' && !client.unblock(action === 'unblock-with-error')) return;
        lines.push(client.describe());
      });
    }
    return lines;
  }
}
