import type { Timer } from '#dist/base/clock.js';
import type { LivenessStage, Server } from './lasting-fault.ts';

export interface WriterOptions {
  /** The prefix of the keys. */
  readonly name: string;
  readonly servers: readonly Server[];
  readonly intervalMs: number;
  readonly valueBytes: number;
  readonly keys: number;
}

export interface Write {
  readonly serverId: number;
  readonly sentMs: number;
  /** Infinity unless the write has succeeded. */
  latencyMs: number;
}

/** Writes to each server in turn at a fixed rate. It does not wait for responses, so a stuck request hides nothing. */
export class Writer {
  readonly writes: Write[] = [];
  /** The number of acknowledged writes. */
  ok = 0;
  readonly #stage: LivenessStage;
  readonly #options: WriterOptions;
  #timer: Timer;

  constructor(stage: LivenessStage, options: WriterOptions) {
    this.#stage = stage;
    this.#options = options;
    this.#timer = stage.scheduler.schedule(0, () => this.#write());
  }

  stop(): void {
    this.#timer.cancel();
  }

  #write(): void {
    const { scheduler, clients, prng } = this.#stage;
    const { name, servers, intervalMs, valueBytes, keys } = this.#options;
    const number = this.writes.length;
    const server = servers[number % servers.length] as Server;
    const write = { serverId: server.id, sentMs: scheduler.nowMs, latencyMs: Infinity };
    this.writes.push(write);
    const value = String(number).padEnd(valueBytes, 'x');
    clients.send(
      `${name}.${number}`,
      server,
      { kind: 'put', key: `${name}-${number % keys}`, value },
      ({ ok }) => {
        if (!ok) return;
        this.ok++;
        write.latencyMs = scheduler.nowMs - write.sentMs;
      },
    );
    // The jitter keeps the writes out of step with periodic faults.
    this.#timer = scheduler.schedule(intervalMs * (0.5 + prng.float()), () => this.#write());
  }
}
