import { reliableNetwork } from '../../../verification/sim/network.ts';
import { SessionRoute } from '../../../verification/sim/scenarios/session-route.ts';
import { Stage, type StageOptions } from '../../../verification/sim/scenarios/stage.ts';
import type { SimServer } from '../../../verification/sim/sim-server.ts';
import type { Change } from '../changes.ts';
import type { Recorder } from './recorder.ts';
import { watchClients } from './recording-transport.ts';

/** Timings slow enough to watch: ten times a data center's latency, with election timeouts to match. */
const SLOW_TIMINGS: StageOptions = {
  network: reliableNetwork(9, 11),
  disk: { syncMsMin: 1, syncMsMax: 2 },
  replica: {
    tickMs: 10,
    heartbeatIntervalMs: 50,
    electionTimeoutMs: 250,
    // Do not skip ticks when idle, so that the election timers visibly count down.
    restTicks: 1,
    diskStallMsMax: 1_000,
    logBytesMax: 64_000,
    dirtyBytesMax: 1_000_000,
    uncommittedBytesMax: 1_000_000,
    foundingWaitMs: 0,
    finishUpgradeMs: 0,
    // The scenes assume one log entry per command.
    sliceBytes: Infinity,
  },
  // Checkpoint constantly, so that the next write notices a full disk.
  checkpointBytes: 60,
  requestTimeoutMs: 1_200,
  clientTimeoutMs: 1_500,
};

/** The latency between a client and its server. */
const CLIENT_LATENCY_MS = 8;

/** A simulation stage that records all events and supports captions. */
export class LabStage extends Stage {
  readonly recorder: Recorder;
  readonly #write: (change: Change) => void;

  constructor(seed: number, options: StageOptions, write: (change: Change) => void) {
    super(seed, { ...SLOW_TIMINGS, ...options }, (text) =>
      write({ type: 'line', atMs: this.scheduler.nowMs, text }),
    );
    this.#write = write;
    this.clients.route = new SessionRoute<SimServer>(this, this.prng, () => CLIENT_LATENCY_MS);
    this.recorder = watchClients(this, write);
  }

  /** Starts the servers and waits until they are idle. Playback begins at that point. */
  open(): void {
    this.startAll();
    this.leader();
    // Write through every server now, because a server opens a session on its first write.
    for (const server of this.servers)
      this.clients.mustCall('first', server, { kind: 'put', key: 'x', value: '0' }, 'register');
    this.until('the servers are idle', () => this.isSettled());
    this.#write({ type: 'opening', atMs: this.scheduler.nowMs, index: this.cluster.commitIndex });
  }

  /** Shows a caption and highlights the given servers. */
  narrate(text: string, ...servers: readonly SimServer[]): void {
    this.#write({
      type: 'sentence',
      atMs: this.scheduler.nowMs,
      text,
      servers: servers.map(({ id }) => id),
    });
  }

  /** Starts a client write. The returned object is updated when the request completes. */
  put(client: string, server: SimServer, key: string, value: string): { ended: boolean; ok: boolean } {
    return this.#ask(client, server, { kind: 'put', key, value });
  }

  get(client: string, server: SimServer, key: string): { ended: boolean; ok: boolean } {
    return this.#ask(client, server, { kind: 'get', key });
  }

  #ask(
    client: string,
    server: SimServer,
    invocation: { kind: 'put' | 'get'; key: string; value?: string },
  ): { ended: boolean; ok: boolean } {
    const fate = { ended: false, ok: false };
    const done = ({ ok }: { readonly ok: boolean }): void => void Object.assign(fate, { ended: true, ok });
    this.clients.send(client, server, invocation, done, 'register');
    return fate;
  }
}
