import type { Clock, Timer } from '../base/clock.ts';
import type { Transport } from '../net/transport.ts';
import type { PrimaryBackup } from '../primary-backup/primary-backup.ts';
import type { Ping, ViewNotice } from '../primary-backup/types.ts';
import { serverOf, type MemberId } from '../raft/types.ts';
import type { Wal } from '../wal/wal-types.ts';

interface PingerParts {
  readonly node: PrimaryBackup;
  readonly wal: Wal;
  readonly viewServers: readonly MemberId[];
  readonly transport: Transport;
  readonly clock: Clock;
  readonly options: { readonly diskStallMsMax: number };
  /** Why the disk is not accepting writes, or empty if it is. */
  readonly space: { readonly refusal: string };
  readonly pingIntervalMs: number;
}

/**
 * Pings every monitor once per interval, and immediately when this server's state changes. The leading
 * monitor responds.
 */
export class Pinger {
  readonly #parts: PingerParts;
  #timer: Timer | null = null;
  /** The member id with which each monitor last connected. It changes when a monitor is rebuilt. */
  readonly #viewServers: Map<number, MemberId>;
  #isStopping = false;
  #lastReported = '';
  /** The number of the view service's last liveness probe, which pings echo. */
  #answer = 0;
  /** Why the next view cannot start, as last reported by the view service. Empty if nothing is blocking. */
  waiting = '';

  constructor(parts: PingerParts) {
    this.#parts = parts;
    this.#viewServers = new Map(parts.viewServers.map((viewServer) => [serverOf(viewServer), viewServer]));
  }

  isViewServer(member: MemberId): boolean {
    return this.#viewServers.has(serverOf(member));
  }

  /** Called when a monitor has connected. */
  onConnected(viewServer: MemberId): void {
    this.#viewServers.set(serverOf(viewServer), viewServer);
    this.ping();
  }

  start(): void {
    const { clock, pingIntervalMs } = this.#parts;
    this.#timer = clock.setTimer(pingIntervalMs, () => this.start());
    this.ping();
  }

  stop(): void {
    this.#timer?.cancel();
  }

  onNotice({ waiting, question }: ViewNotice): void {
    this.waiting = waiting;
    if (question === 0 || question === this.#answer) return;
    this.#answer = question;
    this.ping();
  }

  /** Tells the view service that this server is about to stop. */
  leave(): void {
    this.#isStopping = true;
    this.ping();
  }

  /** Pings immediately if a field that the view service acts on has changed. */
  pingIfChanged(): void {
    const { acknowledged, inSync, unreachable } = this.#parts.node.ping();
    if (this.#lastReported !== `${acknowledged} ${inSync} ${unreachable} ${this.#leaves}`) this.ping();
  }

  /**
   * Whether to ask to be replaced. A server with a full disk asks only while another server could take over:
   * as a primary whose backup is in sync and responding, or as another server in contact with the primary.
   * Otherwise it is still needed, at least for reads.
   */
  get #leaves(): boolean {
    const { node, space } = this.#parts;
    if (this.#isStopping) return true;
    return space.refusal !== '' && node.hearsLeader && (node.sync ?? 'in-sync') === 'in-sync';
  }

  ping(): void {
    const { node, wal, transport, options } = this.#parts;
    // A server with a stalled disk stops pinging, so that it counts as dead and is replaced.
    if (wal.stalledMs > options.diskStallMsMax) return;
    const ping: Ping = { type: 'Ping', ...node.ping(), leaving: this.#leaves, answer: this.#answer };
    this.#lastReported = `${ping.acknowledged} ${ping.inSync} ${ping.unreachable} ${ping.leaving}`;
    for (const viewServer of this.#viewServers.values()) transport.send(viewServer, ping);
  }
}
