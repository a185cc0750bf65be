import type { Prng } from '../../../base/prng.ts';
import { SimFailure } from '../failure.ts';
import type { ClientServer } from '../rpc-server.ts';
import { RespClient, type Args, type Reply, type RespSurroundings } from './resp-client.ts';

const LOCK_MS = 400;
const RETRY_MS = 1;
const PAUSE_MS_MAX = 30;
/** The cluster's clock can differ from that of the majority by the leader's tolerance and the network delay. */
const TOLERANCE_MS = 50;

export interface ClockClientsSetting extends RespSurroundings {
  readonly servers: readonly ClientServer[];
  readonly prng: Prng;
  /** The wall-clock time by the correct clocks. Null if they are not a majority, so that only relative TTLs can be checked. */
  readonly trueMs: (() => number) | null;
}

/**
 * One Redis client on each server, which sends commands from the moment that its server listens. The clients compete for locks, and
 * check that no two hold one together and that the cluster's time is never in the future.
 */
export class ClockClients {
  locksTaken = 0;
  readonly #setting: ClockClientsSetting;
  /** The time until which a client is entitled to each lock, on the scheduler's clock. */
  readonly #heldUntilMs = new Map<string, number>();
  #isWorking = true;

  constructor(setting: ClockClientsSetting) {
    this.#setting = setting;
    for (const server of setting.servers) this.#connect(server);
  }

  stop(): void {
    this.#isWorking = false;
  }

  #connect(server: ClientServer): void {
    if (!this.#isWorking) return;
    const client = new RespClient(this.#setting, server);
    client.onState = () => {
      if (client.state === 'open') this.#work(client);
      else this.#setting.scheduler.schedule(RETRY_MS, () => this.#connect(server));
    };
  }

  #work(client: RespClient): void {
    const { scheduler, prng, world, trueMs } = this.#setting;
    if (client.state !== 'open') return;
    if (!this.#isWorking) return client.close();
    const untilMs = scheduler.nowMs + LOCK_MS;
    const steps: (readonly [Args, (reply: Reply | undefined) => void])[] = [
      [
        ['set', 'relative', 'x', 'nx', 'px', String(LOCK_MS)],
        (reply) => this.#took(reply, 'relative', untilMs),
      ],
    ];
    if (trueMs !== null) {
      const atMs = String(Math.ceil(trueMs() + LOCK_MS + TOLERANCE_MS));
      steps.push(
        [['set', 'absolute', 'x', 'nx', 'pxat', atMs], (reply) => this.#took(reply, 'absolute', untilMs)],
        [
          ['xadd', 'log', 'maxlen', '1', '*', 'a', '1'],
          (id) => typeof id === 'string' && this.#saw(parseInt(id)),
        ],
        [
          ['time'],
          (time) => Array.isArray(time) && this.#saw(Number(time[0]) * 1_000 + Number(time[1]) / 1_000),
        ],
      );
    }
    const commands = steps.map(([args]) => args);
    client.send(commands, world.clientTimeoutMs, (reply, at) => {
      steps[at]?.[1](reply);
      if (at === steps.length - 1) scheduler.schedule(prng.float() * PAUSE_MS_MAX, () => this.#work(client));
    });
  }

  #took(reply: Reply | undefined, lock: string, untilMs: number): void {
    const { nowMs } = this.#setting.scheduler;
    // A reply that arrives after the lock has expired entitles its client to nothing.
    if (reply !== '+OK' || nowMs >= untilMs) return;
    const overlapMs = (this.#heldUntilMs.get(lock) ?? 0) - nowMs;
    if (overlapMs > 2)
      throw new SimFailure(`two clients hold the ${lock} lock for ${Math.round(overlapMs)} ms`);
    this.#heldUntilMs.set(lock, untilMs);
    this.locksTaken++;
  }

  #saw(timeMs: number): void {
    const aheadMs = Math.round(timeMs - (this.#setting.trueMs?.() ?? Infinity));
    if (aheadMs > TOLERANCE_MS) throw new SimFailure(`a Redis command ran ${aheadMs} ms in the future`);
  }
}
