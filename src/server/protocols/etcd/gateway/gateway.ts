import type { Principal } from '../../../service/access/principal.ts';
import type { HttpHead } from '../../../listeners/http1/http1-request.ts';
import type { LeaderView, RequestSettings } from '../../../service/kv-service.ts';
import { isFromOtherSite } from '../../http/http-credentials.ts';
import type { HttpHosts } from '../../http/http-hosts.ts';
import type { GrpcMethod } from '../grpc/grpc-method.ts';
import { discardBody, type StreamReceiver } from '../http2/http2-stream.ts';
import type { CallHost } from '../served-call.ts';
import { services, type Method } from '../wire/services.ts';
import { answerJson, type HttpReply } from './http-reply.ts';
import { JsonCall } from './json-call.ts';

/** An HTTP page that is served for GET requests at one path. */
export interface GatewayPage {
  /** True if the page requires a login while authentication is enabled. */
  readonly needsName: boolean;
  /** `principal` is null if the credentials are invalid, which only a page without `needsName` allows. */
  answer(reply: HttpReply, query: URLSearchParams, principal: Principal | null): void;
}

export interface GatewayOptions {
  /** The methods by gRPC path. */
  readonly methods: ReadonlyMap<string, GrpcMethod>;
  readonly clock: { monotonicMs(): number };
  readonly settings: RequestSettings;
  readonly leader: LeaderView;
  readonly pages: ReadonlyMap<string, GatewayPage>;
  /** The host names by which web pages can address the server. */
  readonly hosts: HttpHosts;
}

/** etcd's JSON gateway: serves each gRPC method at an HTTP path, over any HTTP version. */
export class Gateway {
  readonly #options: GatewayOptions;
  readonly #methods: ReadonlyMap<string, GrpcMethod>;

  constructor(options: GatewayOptions) {
    this.#options = options;
    this.#methods = methodsByPath(options.methods);
  }

  /** Starts a request, and returns the receiver for its body. */
  open(
    { method, url, headers, isWebSocket = false }: HttpHead,
    reply: HttpReply,
    host: CallHost,
  ): StreamReceiver {
    const { clock, settings, pages, hosts } = this.#options;
    const { host: name = '' } = headers;
    const authorization = headers.authorization ?? (isWebSocket ? subprotocolToken(headers) : undefined);
    // Only browsers send Origin. A page that uses DNS rebinding still sends its own host name.
    if (
      isFromOtherSite({ method, headers, host: name }) ||
      (headers.origin !== undefined && !hosts.has(name))
    ) {
      answerJson(reply, 403, { error: 'cross-site requests are not allowed', code: 7 });
      return discardBody;
    }
    const [path = '', query = ''] = url.split('?', 2);
    const deadlineMs = clock.monotonicMs() + settings.requestTimeoutMs;
    const page = pages.get(path);
    if (page !== undefined) {
      if (method !== 'GET' && method !== 'HEAD')
        reply.send(405, { allow: 'GET, HEAD', 'content-type': 'text/plain' }, 'Method Not Allowed\n');
      else
        host.identify(authorization, deadlineMs, (principal) => {
          const refusal = page.needsName ? refusalOf(principal) : null;
          if (refusal === null)
            page.answer(reply, new URLSearchParams(query), principal instanceof Error ? null : principal);
          else answerJson(reply, 401, { error: refusal.message, code: 16 });
        });
      return discardBody;
    }
    const found = this.#methods.get(path);
    if (found === undefined) answerFault(reply, 404, 5, 'Not Found');
    else if (isWebSocket ? !found.streams : method !== 'POST')
      answerFault(reply, 501, 12, 'Method Not Allowed');
    else {
      const call = new JsonCall(found, reply, host, deadlineMs);
      // A header with this prefix is gRPC metadata.
      if (headers['grpc-metadata-hasleader'] === 'true') call.requireLeader(this.#options.leader);
      const token = found.ignoresToken ? undefined : authorization;
      host.identify(token, deadlineMs, (principal) => call.begin(principal));
      return call;
    }
    return discardBody;
  }
}

/** Browsers cannot add headers to a WebSocket handshake, so they offer the subprotocols `Bearer` and the token. */
const subprotocolToken = (headers: HttpHead['headers']): string | undefined =>
  /^Bearer, *(\S+)$/.exec(headers['sec-websocket-protocol'] ?? '')?.[1];

const refusalOf = (principal: Principal | Error): Error | null =>
  principal instanceof Error ? principal : principal.isAuthenticated ? null : principal.refusal;

const answerFault = (reply: HttpReply, status: number, code: number, message: string): void =>
  answerJson(reply, status, { error: message, code, message });

/** Clients written for etcd 3.3 use `/v3beta/`. */
const withOlderName = (path: string): string[] => [path, path.replace('/v3/', '/v3beta/')];

function methodsByPath(byName: ReadonlyMap<string, GrpcMethod>): ReadonlyMap<string, GrpcMethod> {
  const byPath = new Map<string, GrpcMethod>();
  for (const [service, methods] of Object.entries(services)) {
    for (const [name, { paths }] of Object.entries<Method>(methods)) {
      const method = byName.get(`/${service}/${name}`);
      if (method !== undefined) for (const path of paths.flatMap(withOlderName)) byPath.set(path, method);
    }
  }
  return byPath;
}
