import type { Command } from 'commander';
import { parseReply } from '../../api/rpc/rpc-replies.ts';
import { KvraftError, messageOf } from '../../common/errors.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { outgoingTls } from '../../common/tls/tls-mode.ts';
import { addressText, parseAddress } from '../../client/address.ts';
import { Link, type LinkOptions } from '../../client/link.ts';
import { timings } from '../../client/timings.ts';
import { openClusterKeys } from '../../server/security/cluster-secret.ts';
import { linkOptions } from './ask-description.ts';
import { findCredentials, tryLogin } from '../client/credentials.ts';
import { findCluster, type ServerOptions } from '../client/servers.ts';
import { addClusterOptions, durationOption } from '../program/options.ts';
import { explainRefusal } from './refusals.ts';

/** The errors after which the next server is tried. */
const ELSEWHERE = [
  'UNREACHABLE',
  'TIMEOUT',
  'UNSUPPORTED_VERSION',
  'OVERLOADED',
  'STORE_DAMAGED',
  'NOT_LEADER',
];
/** A busy server can be slow to answer a ping, and a command has no other request to fail over with. */
const TICK_MS = 5 * timings.tickMs;

export interface AdminOptions extends ServerOptions {
  readonly timeout?: number;
}

/** Adds the options of a command that uses an `AdminLink`. */
export const addAdminOptions = (command: Command): Command =>
  addClusterOptions(command).addOption(
    durationOption(
      '--timeout <duration>',
      'timeout for each request (default: none, while the server responds)',
    ),
  );

/** A connection to a client port for administrative requests, which run with the user's permissions and need no quorum. */
export class AdminLink {
  readonly #link: Link;
  readonly #timer: NodeJS.Timeout;
  #error: KvraftError | null = null;
  #timeoutMs: number | undefined;

  private constructor(options: Omit<LinkOptions, 'handler'>, opened: (error: KvraftError | null) => void) {
    this.#link = new Link({
      ...options,
      handler: {
        welcomed: () => opened(null),
        closed: (_, error) => {
          clearInterval(this.#timer);
          opened((this.#error = error));
        },
        leaderHint: () => undefined,
        serversChanged: () => undefined,
      },
    });
    this.#timer = setInterval(() => this.#link.tick(), TICK_MS);
  }

  /** Sends a request that changes nothing to each server in turn. Returns the first response, with its connection for further requests. */
  static async ask<Response>(
    options: AdminOptions,
    name: string,
    request: object,
  ): Promise<[Response, AdminLink]> {
    const location = findCluster(options, process.env);
    const addresses = location.servers.map(parseAddress);
    const { tls } = await openClusterKeys({ tls: location.tls ?? null, secret: null });
    const credentials = await findCredentials(location.servers, process.env);
    const failures: KvraftError[] = [];
    for (const address of addresses) {
      try {
        return await tryLogin(credentials, async (login) => {
          const link = await AdminLink.#open(linkOptions(address, tls, login));
          link.#timeoutMs = options.timeout;
          const response = await link.request<Response>(name, request).catch((error: unknown) => {
            link[Symbol.dispose]();
            throw error;
          });
          return [response, link];
        });
      } catch (cause) {
        const error = await explainRefusal(cause, {
          addresses: [address],
          usesTls: outgoingTls(tls) !== null,
        });
        if (!(error instanceof KvraftError && ELSEWHERE.includes(error.code))) throw error;
        failures.push(error);
      }
    }
    throw (
      failures.find(({ code }) => code !== 'UNREACHABLE') ??
      new KvraftError('UNREACHABLE', failures.map(messageOf).join('; '), { retryable: true })
    );
  }

  static #open(options: Omit<LinkOptions, 'handler'>): Promise<AdminLink> {
    return new Promise((resolve, reject) => {
      const link: AdminLink = new AdminLink(options, (error) =>
        error === null ? resolve(link) : reject(error),
      );
    });
  }

  /** Without a timeout, waits for as long as the server answers pings. */
  request<Response>(name: string, request: object): Promise<Response> {
    if (this.#timeoutMs === undefined) return this.#send(name, request);
    const message = `server ${addressText(this.#link.server.address)} did not finish in time: raise --timeout`;
    const timer = nodeClock.setTimer(this.#timeoutMs, () =>
      this.#link.close(new KvraftError('TIMEOUT', message)),
    );
    return this.#send<Response>(name, request).finally(() => timer.cancel());
  }

  #send<Response>(name: string, request: object): Promise<Response> {
    return new Promise((resolve, reject) =>
      this.#link.send({ type: 'admin', name, json: JSON.stringify(request) }, parseReply.admin, (reply) => {
        if (reply.kind === 'ok') resolve(JSON.parse(reply.value) as Response);
        else if (reply.kind === 'error') reject(reply.error);
        else
          reject(
            this.#error ??
              new KvraftError(
                'UNREACHABLE',
                `${addressText(this.#link.server.address)} closed the connection`,
              ),
          );
      }),
    );
  }

  [Symbol.dispose](): void {
    this.#link.close(new KvraftError('CLOSED', 'the command is complete'));
  }
}
