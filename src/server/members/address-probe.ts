import type { Timer } from '../../base/clock.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { askAdmin } from '../../net/admin-client.ts';
import { hasSamePorts, isSameEndpoints, type ServerEndpoints } from '../../net/server-address.ts';
import type { ClusterKeys } from '../../net/tcp-sockets.ts';
import type { AddressBook } from '../../replica/members/address-book.ts';
import { serverAddress } from '../addresses.ts';

const ASK_MS_MAX = 1_000;
const ASK_EVERY_MS = 1_000;

export interface AddressProbeOptions {
  readonly serverId: number;
  /** This server's response to the request `process`. */
  readonly processId: string;
  readonly places: AddressBook;
  readonly keys: ClusterKeys;
  /** This server is reached at another place than it has told the others. */
  readonly onFound: () => void;
}

/**
 * A machine may be given another name or address while its server runs. The cluster is told so as of any move; and a server that is
 * expected elsewhere finds out that it is there already, by calling itself.
 */
export class AddressProbe {
  readonly #options: AddressProbeOptions;
  #isAsking = false;
  #isOver = false;
  #timer: Timer | null = null;

  constructor(options: AddressProbeOptions) {
    this.#options = options;
  }

  /** To be called after every change of the places. */
  look(): void {
    const place = this.#expected;
    if (place === null || this.#isAsking || this.#isOver) return;
    this.#isAsking = true;
    void this.#isHere(place).then((isHere) => {
      this.#isAsking = false;
      if (this.#isOver) return;
      this.#timer?.cancel();
      if (!isHere) this.#timer = nodeClock.setTimer(ASK_EVERY_MS, () => this.look());
      else if (this.#expected !== null) {
        this.#options.places.own = place;
        this.#options.onFound();
      }
    });
  }

  stop(): void {
    this.#isOver = true;
    this.#timer?.cancel();
  }

  /** Where this server may be: with other ports it would have to be started anew. */
  get #expected(): ServerEndpoints | null {
    const { serverId, places } = this.#options;
    const { own } = places;
    const { to } = places.entryOf(serverId) ?? {};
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
