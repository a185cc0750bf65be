import type { RpcServerAddress, RpcWelcome } from '../../api/rpc/rpc-handshake.ts';
import { parseReply } from '../../api/rpc/rpc-replies.ts';
import type { AccessPage } from '../../api/wire/access-page.ts';
import { KvraftError } from '../../common/errors.ts';
import { isOutdated, OUTDATED_SERVER } from '../../common/outdated-servers.ts';
import { nodeClock } from '../../base/node-clock.ts';
import type { Tls } from '../../common/tls/tls.ts';
import { outgoingTls } from '../../common/tls/tls-mode.ts';
import { addressText, type ServerAddress } from '../../client/address.ts';
import type { AddressRotation } from '../../client/address-rotation.ts';
import { providerOf, type Credentials } from '../../client/credentials.ts';
import { Link } from '../../client/link.ts';
import type { LinkReply } from '../../client/pending-requests.ts';
import { tcpDial } from '../../client/tcp-dial.ts';
import { timings } from '../../client/timings.ts';
import type { Impatience } from '../../replication/net/tcp-sockets.ts';
import type { ServerDescription } from '../../server/status/description.ts';
import type { RequestOf, ResponseOf, RpcRequestName } from '../../server/admin/admin.ts';

/** A busy server can be slow to answer a ping, and a command has no other request to fail over with. */
const TICK_MS = 5 * timings.tickMs;

/** A server's description of itself and its cluster, as returned on a client port. */
export interface Described extends ServerDescription {
  /** The client addresses of all servers, including this one. */
  readonly clientAddresses: readonly RpcServerAddress[];
}

type Request =
  | { readonly type: 'describe' }
  | { readonly type: 'admin'; readonly name: string; readonly json: string };

/** The fields of a request. The server has defaults for some. */
export type Fields<Name extends RpcRequestName> = Partial<RequestOf<Name>> & object;

interface Limits {
  /** Without a timeout, a request waits for as long as the server answers pings. */
  readonly timeoutMs?: number | undefined;
  readonly impatience?: Impatience | undefined;
  /** Chooses among the addresses of the host, together with earlier links. */
  readonly rotation?: AddressRotation;
}

/** One connection to a client port. */
export class AdminLink {
  readonly #link: Link;
  readonly #name: string;
  readonly #ticker: NodeJS.Timeout;
  readonly #timeoutMs: number | undefined;
  /** Resolves with an error if the connection closes first. */
  readonly #welcome: Promise<RpcWelcome | KvraftError>;
  #error: KvraftError | null = null;

  constructor(
    address: ServerAddress,
    tls: Tls | null,
    credentials: Credentials | null,
    { timeoutMs, impatience, rotation }: Limits = {},
  ) {
    let opened: (result: RpcWelcome | KvraftError) => void;
    this.#welcome = new Promise((resolve) => (opened = resolve));
    this.#name = `server ${addressText(address)}`;
    this.#timeoutMs = timeoutMs;
    this.#ticker = setInterval(() => this.#link.tick(), TICK_MS);
    this.#link = new Link({
      server: { address, id: null, isGiven: true, failures: 0, retryAtMs: 0, lastError: null },
      dial: tcpDial(outgoingTls(tls), rotation?.lookup, (socket) => {
        socket.on('connectionAttempt', (tried) => rotation?.tried(address.host, tried));
        impatience?.(socket, (reason) => this.#link.close(reason));
      }),
      clock: nodeClock,
      clusterId: '',
      credentials: credentials && providerOf(credentials),
      loginLeaderlessTicksMax: timings.adminLoginLeaderlessTicksMax,
      handler: {
        welcomed: (_, welcome) => opened(welcome),
        closed: (_, error) => {
          clearInterval(this.#ticker);
          opened((this.#error = error));
        },
        leaderHint: () => undefined,
        serversChanged: () => undefined,
      },
    });
  }

  /** The timeout includes connecting. */
  async describe(timeoutMs: number): Promise<Described> {
    using _ = this.#closeAfter(timeoutMs, `${this.#name} did not respond in time`);
    const { servers: clientAddresses } = await this.#opened();
    const description = await this.#send<ServerDescription>({ type: 'describe' });
    if (isOutdated(description.status))
      throw new KvraftError('UNSUPPORTED_VERSION', `${this.#name} ${OUTDATED_SERVER}`);
    return { ...description, clientAddresses };
  }

  async request<Name extends RpcRequestName>(name: Name, request: Fields<Name>): Promise<ResponseOf<Name>> {
    await this.#opened();
    using _ = this.#closeAfter(this.#timeoutMs, `${this.#name} did not finish in time: raise --timeout`);
    return await this.#send<ResponseOf<Name>>({ type: 'admin', name, json: JSON.stringify(request) });
  }

  /** The users, roles and quotas that the user can see. The timeout includes connecting. */
  async accessPages(timeoutMs: number): Promise<AccessPage[]> {
    using _ = this.#closeAfter(timeoutMs, `${this.#name} did not respond in time`);
    await this.#opened();
    const pages: AccessPage[] = [];
    for (let after: string | null = ''; after !== null; after = pages.at(-1)?.next ?? null) {
      const request = { type: 'access', after } as const;
      pages.push(
        await new Promise((resolve, reject) =>
          this.#link.send(request, parseReply.access, this.#settling(resolve, reject)),
        ),
      );
    }
    return pages;
  }

  async #opened(): Promise<RpcWelcome> {
    const welcome = await this.#welcome;
    if (welcome instanceof KvraftError) throw welcome;
    return welcome;
  }

  #closeAfter(ms: number | undefined, message: string): Disposable {
    const close = (): void => this.#link.close(new KvraftError('TIMEOUT', message, { retryable: true }));
    const timer = ms === undefined ? null : nodeClock.setTimer(ms, close);
    return { [Symbol.dispose]: () => timer?.cancel() };
  }

  async #send<Response>(request: Request): Promise<Response> {
    const json = await new Promise<string>((resolve, reject) =>
      this.#link.send(request, parseReply[request.type], this.#settling(resolve, reject)),
    );
    return JSON.parse(json) as Response;
  }

  #settling<Value>(resolve: (value: Value) => void, reject: (error: KvraftError) => void) {
    return (reply: LinkReply<Value>): void => {
      if (reply.kind === 'ok') resolve(reply.value);
      else if (reply.kind === 'error') reject(reply.error);
      else reject(this.#error ?? new KvraftError('UNREACHABLE', `${this.#name} closed the connection`));
    };
  }

  [Symbol.dispose](): void {
    this.#link.close(new KvraftError('CLOSED', 'the command is complete'));
  }
}
