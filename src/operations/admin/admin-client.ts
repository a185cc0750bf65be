import type { Command } from 'commander';
import { KvraftError, messageOf } from '../../common/errors.ts';
import type { Tls } from '../../common/tls/tls.ts';
import { outgoingTls } from '../../common/tls/tls-mode.ts';
import { openTls } from '../../common/tls/open-tls.ts';
import { parseAddress, type ServerAddress } from '../../client/address.ts';
import type { Credentials } from '../../client/credentials.ts';
import { environmentFor } from '../../cli/connection/contexts.ts';
import { findCredentials, tryLogin } from '../../cli/connection/credentials.ts';
import { findCluster, rememberMembers, type ServerOptions } from '../../cli/connection/servers.ts';
import { addClusterOptions, durationOption } from '../../cli/program/options.ts';
import { AdminLink, type Described } from './admin-link.ts';
import { explainRefusal, isOfClosedServer } from './refusals.ts';

/** The errors after which the next server is tried. */
const ELSEWHERE = [
  'UNREACHABLE',
  'TIMEOUT',
  'UNSUPPORTED_VERSION',
  'OVERLOADED',
  'STORE_DAMAGED',
  'NOT_LEADER',
];
const DESCRIBE_MS_MAX = 2_000;

export interface AdminOptions extends ServerOptions {
  readonly timeout?: number;
}

/** Adds the options of a command that uses an `AdminClient`. */
export const addAdminOptions = (command: Command): Command =>
  addClusterOptions(command).addOption(
    durationOption(
      '--timeout <duration>',
      'timeout for each request (default: none, while the server responds)',
    ),
  );

interface AdminSetup {
  readonly addresses: readonly ServerAddress[];
  readonly tls: Tls | null;
  readonly credentials: Credentials | null;
  readonly options?: AdminOptions;
}

/** Sends administrative requests to the client ports. They run with the user's permissions, and connecting needs no quorum. */
export class AdminClient {
  /** The servers to try, in this order. */
  addresses: readonly ServerAddress[];
  readonly tls: Tls | null;
  readonly #credentials: Credentials | null;
  readonly #options: AdminOptions | undefined;

  constructor({ addresses, tls, credentials, options }: AdminSetup) {
    this.addresses = addresses;
    this.tls = tls;
    this.#credentials = credentials;
    this.#options = options;
  }

  /** Finds the servers, TLS files and credentials as every command does. It does not connect yet. */
  static async of(options: AdminOptions): Promise<AdminClient> {
    const { servers, tls = null } = findCluster(options, process.env);
    return new AdminClient({
      addresses: servers.map(parseAddress),
      tls: await openTls(tls),
      credentials: await findCredentials(servers, environmentFor(options, process.env)),
      options,
    });
  }

  /** Requests a server's status and member list. Rejects with the cause of the failure. */
  describe(address: ServerAddress): Promise<Described> {
    return tryLogin(this.#credentials, async (login) => {
      using link = new AdminLink(address, this.tls, login);
      const described = await link.describe(DESCRIBE_MS_MAX);
      if (described.status.leaderId !== null) this.#remember(described.clientAddresses);
      return described;
    });
  }

  /** Sends a request to one server. Returns the response with its connection, for further requests. */
  async openAt<Response>(
    address: ServerAddress,
    name: string,
    request: object,
  ): Promise<[Response, AdminLink]> {
    try {
      return await tryLogin(this.#credentials, async (login) => {
        const link = new AdminLink(address, this.tls, login, this.#options?.timeout);
        const response = await link.request<Response>(name, request).catch((error: unknown) => {
          link[Symbol.dispose]();
          throw error;
        });
        return [response, link];
      });
    } catch (cause) {
      throw await explainRefusal(cause, { addresses: [address], usesTls: outgoingTls(this.tls) !== null });
    }
  }

  /** Like `openAt`, for the first server that can answer. The request must be safe to repeat. */
  async open<Response>(name: string, request: object): Promise<[Response, AdminLink]> {
    const failures: KvraftError[] = [];
    for (const address of this.addresses) {
      try {
        return await this.openAt<Response>(address, name, request);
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
  async ask<Response>(name: string, request: object = {}, address?: ServerAddress): Promise<Response> {
    const [response, link] = await (address === undefined
      ? this.open<Response>(name, request)
      : this.openAt<Response>(address, name, request));
    link[Symbol.dispose]();
    return response;
  }

  #remember(members: readonly ServerAddress[]): void {
    if (this.#options !== undefined) rememberMembers(this.#options, process.env, members);
  }
}
