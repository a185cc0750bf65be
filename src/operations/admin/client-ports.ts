import type { AccessPage } from '../../api/wire/access-page.ts';
import { KvraftError, messageOf } from '../../common/errors.ts';
import { hostOptions } from '../../common/host-options.ts';
import { limits } from '../../common/limits.ts';
import type { Tls } from '../../common/tls/tls.ts';
import type { ServerAddress } from '../../client/address.ts';
import { AddressRotation } from '../../client/address-rotation.ts';
import type { Credentials } from '../../client/credentials.ts';
import { tryLogin } from '../../common/input/credentials.ts';
import type { Impatience } from '../../replication/net/tcp-sockets.ts';
import type { ResponseOf, RpcRequestName } from '../../server/admin/admin.ts';
import { AdminLink, type Described, type Fields } from './admin-link.ts';
import { attemptAt, explainRefusal, isOfClosedServer } from './refusals.ts';

/** The errors after which the next server is tried. */
const ELSEWHERE = [
  'UNREACHABLE',
  'TIMEOUT',
  'UNSUPPORTED_VERSION',
  'OVERLOADED',
  'STORE_DAMAGED',
  'NOT_LEADER',
];
const isOfOneServer = (error: unknown): error is KvraftError =>
  error instanceof KvraftError && ELSEWHERE.includes(error.code);

const DESCRIBE_MS_MAX = 2_000;
const LIST_MS_MAX = 10_000;

type Opened<Name extends RpcRequestName> = [ResponseOf<Name>, AdminLink];

interface Setup {
  readonly addresses: readonly ServerAddress[];
  readonly tls: Tls | null;
  readonly credentials: Credentials | null;
  /** The limit for each request. By default, there is none while the server responds. */
  readonly timeoutMs?: number | undefined;
  /** Receives the addresses that a server with a leader has reported. */
  readonly onMembers?: (addresses: readonly ServerAddress[]) => void;
}

/** The transport to the client ports. Requests run with the user's permissions, and connecting needs no quorum. */
export class ClientPorts {
  /** The servers to try, in this order. */
  addresses: readonly ServerAddress[];
  readonly tls: Tls | null;
  readonly #setup: Setup;

  constructor(setup: Setup) {
    this.addresses = setup.addresses;
    this.tls = setup.tls;
    this.#setup = setup;
  }

  /** Requests a server's status and member list. Rejects with the cause of the failure. */
  describe(address: ServerAddress, impatience?: Impatience): Promise<Described> {
    return this.#atHost(address, async (login, rotation) => {
      using link = new AdminLink(address, this.tls, login, { impatience, rotation });
      const described = await link.describe(DESCRIBE_MS_MAX);
      if (described.status.leaderId !== null) this.#setup.onMembers?.(described.clientAddresses);
      return described;
    });
  }

  /** Lists users, roles and quotas through the first server that can. */
  async accessPages(): Promise<AccessPage[]> {
    let failure: unknown;
    for (const address of this.addresses) {
      try {
        return await this.#atHost(address, async (login, rotation) => {
          using link = new AdminLink(address, this.tls, login, { rotation });
          return await link.accessPages(LIST_MS_MAX);
        });
      } catch (error) {
        if (!isOfOneServer(error)) throw error;
        failure = error;
      }
    }
    throw failure;
  }

  /**
   * Sends a request to the first server that can answer, so it must be safe to repeat. Returns the response with its
   * connection, for further requests.
   */
  async open<Name extends RpcRequestName>(name: Name, request: Fields<Name>): Promise<Opened<Name>> {
    const failures: KvraftError[] = [];
    for (const address of this.addresses) {
      try {
        return await this.#openAt(address, name, request);
      } catch (error) {
        if (!(error instanceof KvraftError)) throw error;
        // A server without data refuses all credentials, and one that was replaced may have another certificate.
        const isOfServer =
          error.code === 'INVALID_CONFIG' || (error.code === 'UNAUTHENTICATED' && isOfClosedServer(error));
        if (!ELSEWHERE.includes(error.code) && !isOfServer) throw error;
        failures.push(error);
      }
    }
    throw (
      failures.find(({ outcome }) => outcome === 'unknown') ??
      failures.find(({ code }) => code !== 'UNREACHABLE') ??
      new KvraftError('UNREACHABLE', failures.map(messageOf).join('; '), { retryable: true })
    );
  }

  /** Sends one request, to the server at `address` or else to the first that can answer. */
  async ask<Name extends RpcRequestName>(
    name: Name,
    request: Fields<Name>,
    address?: ServerAddress,
    impatience?: Impatience,
  ): Promise<ResponseOf<Name>> {
    const [response, link] = await (address
      ? this.#openAt(address, name, request, impatience)
      : this.open(name, request));
    link[Symbol.dispose]();
    return response;
  }

  /** One name can lead to all servers, so this tries its other addresses too. Those of `localhost` are one server. */
  async #atHost<T>(
    { host }: ServerAddress,
    attempt: (login: Credentials | null, rotation: AddressRotation) => Promise<T>,
  ): Promise<T> {
    const rotation = new AddressRotation(hostOptions.lookup);
    for (let left = host === 'localhost' ? 0 : limits.serversMax; ; left--) {
      try {
        return await tryLogin(this.#setup.credentials, (login) => attempt(login, rotation));
      } catch (error) {
        if (left === 0 || !isOfOneServer(error) || error.outcome === 'unknown' || !rotation.hasOthers(host))
          throw error;
      }
    }
  }

  #openAt<Name extends RpcRequestName>(
    address: ServerAddress,
    name: Name,
    request: Fields<Name>,
    impatience?: Impatience,
  ): Promise<Opened<Name>> {
    return this.#atHost(address, async (login, rotation): Promise<Opened<Name>> => {
      const link = new AdminLink(address, this.tls, login, {
        timeoutMs: this.#setup.timeoutMs,
        impatience,
        rotation,
      });
      try {
        return [await link.request(name, request), link];
      } catch (error) {
        link[Symbol.dispose]();
        throw error;
      }
    }).catch(async (cause: unknown) => {
      throw await explainRefusal(cause, attemptAt([address], this.tls));
    });
  }
}
