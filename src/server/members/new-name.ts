import type { Timer } from '../../base/clock.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { askAdmin } from '../../net/admin-client.ts';
import { hasSamePorts, isSameEndpoints, type ServerEndpoints } from '../../net/server-address.ts';
import type { ClusterKeys } from '../../net/tcp-sockets.ts';
import { randomHex } from '../../replica/members/identity.ts';
import type { AddressBook } from '../../replica/members/address-book.ts';
import { serverAddress } from '../addresses.ts';
import { randomPrng } from '../random-prng.ts';

/** Asks a server which process it is. The response is a text that no other process gives. */
interface ProcessRequest {
  readonly ask: 'process';
}

const ASK_MS_MAX = 1_000;
const ASK_EVERY_MS = 1_000;

export const isProcessRequest = (request: unknown): request is ProcessRequest =>
  typeof request === 'object' && request !== null && 'ask' in request && request.ask === 'process';

export interface NewNameOptions {
  readonly serverId: number;
  readonly places: AddressBook;
  readonly keys: ClusterKeys;
  /** This server is reached at another place than it has told the others. */
  readonly onFound: () => void;
}

/**
 * A machine may be given another name or address while its server runs. The cluster is told so as of any move; and a server that is
 * expected elsewhere finds out that it is there already, by calling itself.
 */
export class NewName {
  readonly #options: NewNameOptions;
  /** Names this process. */
  readonly process = randomHex(randomPrng(), 4);
  #isAsking = false;
  #isOver = false;
  #timer: Timer | null = null;

  constructor(options: NewNameOptions) {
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
    const request: ProcessRequest = { ask: 'process' };
    const answer = await askAdmin({ ...address, timeoutMs: ASK_MS_MAX }, request).catch(() => null);
    return answer === this.process;
  }
}
