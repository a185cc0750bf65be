import type { Clock, Timer } from '../../base/clock.ts';
import { askAdmin } from '../../replication/net/admin-client.ts';
import { hasSamePorts, isSameEndpoints, type ServerEndpoints } from '../../replication/net/server-address.ts';
import type { ClusterKeys } from '../../replication/net/tcp-sockets.ts';
import type { AddressBook } from '../../replication/replica/members/address-book.ts';
import { serverAddress } from '../config/addresses.ts';

const ASK_MS_MAX = 1_000;
const ASK_EVERY_MS = 1_000;

export interface AddressProbeOptions {
  readonly serverId: number;
  /** The id that this server returns for a `process` request. */
  readonly processId: string;
  readonly addressBook: AddressBook;
  readonly keys: ClusterKeys;
  readonly clock: Clock;
  /** Called when this server turns out to be reachable at another address than the one it announced. */
  readonly onFound: () => void;
}

/**
 * Detects that this server is already at the target address of its pending move, by sending a request to that
 * address. This happens when a machine gets a new name or address while its server runs, which the operator
 * reports as an ordinary move.
 */
export class AddressProbe {
  readonly #options: AddressProbeOptions;
  #isAsking = false;
  #isOver = false;
  #timer: Timer | null = null;

  constructor(options: AddressProbeOptions) {
    this.#options = options;
  }

  /** Starts probing if a move is pending. Call this after every change of the address book. */
  check(): void {
    const endpoints = this.#expected;
    if (endpoints === null || this.#isAsking || this.#isOver) return;
    this.#isAsking = true;
    void this.#isHere(endpoints).then((isHere) => {
      this.#isAsking = false;
      if (this.#isOver) return;
      this.#timer?.cancel();
      if (!isHere) this.#timer = this.#options.clock.setTimer(ASK_EVERY_MS, () => this.check());
      else if (this.#expected !== null) {
        this.#options.addressBook.own = endpoints;
        this.#options.onFound();
      }
    });
  }

  stop(): void {
    this.#isOver = true;
    this.#timer?.cancel();
  }

  /**
   * The target of this server's pending move, or null. A target with other ports is ignored, because it needs
   * a restart.
   */
  get #expected(): ServerEndpoints | null {
    const { serverId, addressBook } = this.#options;
    const { own } = addressBook;
    const { to } = addressBook.entryOf(serverId) ?? {};
    if (to === undefined || own === undefined || !hasSamePorts(to, own) || isSameEndpoints(to, own))
      return null;
    return to;
  }

  async #isHere({ host, logPort }: ServerEndpoints): Promise<boolean> {
    const address = serverAddress({ hostname: host, logPort }, this.#options.keys);
    const answer = await askAdmin({ ...address, timeoutMs: ASK_MS_MAX }, { ask: 'process' }).catch(
      () => null,
    );
    return answer === this.#options.processId;
  }
}
