/** How requests reach S3: through the proxy, and with the CAs, that the variables of the AWS CLI select. */
import { once } from 'node:events';
import { Agent as HttpAgent, type ClientRequest } from 'node:http';
import { Agent as HttpsAgent } from 'node:https';
import type { Socket } from 'node:net';
import { createSecureContext, type SecureContext } from 'node:tls';
import { Agent, type AgentConnectOpts } from 'agent-base';
import { HttpProxyAgent } from 'http-proxy-agent';
import { HttpsProxyAgent } from 'https-proxy-agent';
import { KvraftError, messageOf } from '../../common/errors.ts';
import { readPem } from '../../common/input/files.ts';
import { isLoopback } from '../../base/loopback.ts';

type Scheme = 'http' | 'https';

interface AgentOptions {
  readonly keepAlive: boolean;
  readonly secureContext?: SecureContext;
}

/** Creates the agents for the SDK. A proxy has `stallMsMax` to open a tunnel. */
export function agentsOf(
  env: NodeJS.ProcessEnv,
  stallMsMax: number,
): { readonly httpAgent: HttpAgent; readonly httpsAgent: HttpAgent } {
  const bundle = env['AWS_CA_BUNDLE'];
  const options: AgentOptions = { keepAlive: true, ...(bundle && { secureContext: trusting(bundle) }) };
  return {
    httpAgent: new Router('http', env, options, stallMsMax),
    httpsAgent: new Router('https', env, options, stallMsMax),
  };
}

function trusting(file: string): SecureContext {
  try {
    const ca = readPem(file);
    if (!ca.includes('CERTIFICATE-----')) throw new Error(`${file} contains no certificate`);
    return createSecureContext({ ca });
  } catch (cause) {
    throw new KvraftError('INVALID_CONFIG', `cannot use AWS_CA_BUNDLE: ${messageOf(cause)}`, { cause });
  }
}

/** Returns the proxy for a request, or null for a direct connection. Lower-case variables take precedence. */
export function proxyFor(env: NodeJS.ProcessEnv, scheme: Scheme, host: string, port: number): URL | null {
  const read = (name: string): string => (env[name] ?? env[name.toUpperCase()] ?? '').trim();
  const names = [host, `${host}:${port}`, `[${host}]`, `[${host}]:${port}`];
  const isExempt = read('no_proxy')
    .toLowerCase()
    .split(/[\s,]+/)
    .map((entry) => entry.replace(/^\*?\./, ''))
    .some(
      (entry) => entry === '*' || (entry !== '' && names.some((name) => `.${name}`.endsWith(`.${entry}`))),
    );
  const text = read(`${scheme}_proxy`);
  if (text === '' || isExempt) return null;
  const url = text.includes('://') ? text : `http://${text}`;
  const proxy = /^https?:/i.test(url) && URL.canParse(url) ? new URL(url) : null;
  // A proxy on another machine cannot reach this one's loopback interface.
  if (isLoopback(host) && !isLoopback(proxy?.hostname ?? '')) return null;
  if (proxy !== null) return proxy;
  // The message omits the URL, which may contain a password.
  throw new KvraftError(
    'INVALID_CONFIG',
    `${scheme.toUpperCase()}_PROXY must be a URL that starts with http:// or https://, unless NO_PROXY lists ${host}`,
  );
}

/** Decides for each request, because the bucket and the service that issues credentials can need different routes. */
class Router extends Agent {
  readonly #scheme: Scheme;
  readonly #env: NodeJS.ProcessEnv;
  readonly #direct: HttpAgent;
  readonly #proxyOptions: AgentOptions & { readonly timeout: number };
  #proxied: HttpAgent | null = null;

  constructor(scheme: Scheme, env: NodeJS.ProcessEnv, options: AgentOptions, timeout: number) {
    super(options);
    this.#scheme = scheme;
    this.#env = env;
    this.#direct = scheme === 'https' ? new HttpsAgent(options) : new HttpAgent(options);
    this.#proxyOptions = { ...options, timeout };
  }

  override isSecureEndpoint(): boolean {
    return this.#scheme === 'https';
  }

  override connect(request: ClientRequest, { host = '', port }: AgentConnectOpts): HttpAgent {
    const proxy = proxyFor(this.#env, this.#scheme, host, port);
    if (proxy === null) return this.#direct;
    request.prependOnceListener('error', (error) => {
      error.message += ` (through the proxy ${proxy.host} from ${this.#scheme.toUpperCase()}_PROXY)`;
    });
    if (this.#scheme === 'https') return (this.#proxied ??= new Tunnel(proxy, this.#proxyOptions));
    // The request line is already buffered, and the library rewrites it for the proxy only on a new connection.
    return (this.#proxied ??= new HttpProxyAgent(proxy, { ...this.#proxyOptions, keepAlive: false }));
  }
}

/** The library passes a proxy's refusal on as the response, which the SDK would attribute to S3. */
class Tunnel extends HttpsProxyAgent<string> {
  override async connect(request: ClientRequest, options: AgentConnectOpts): Promise<Socket> {
    let status = 0;
    request.once('proxyConnect', ({ statusCode }: { statusCode: number }) => (status = statusCode));
    const socket = await super.connect(request, options);
    if (status === 200) return afterHandshake(socket);
    socket.destroy();
    throw new Error(`the connection to ${options.host} was refused with HTTP ${status}`);
  }
}

/** Node.js 26 rejects a socket that has unread bytes when a request gets it, and a nearby server's handshake can be that fast. */
async function afterHandshake(socket: Socket): Promise<Socket> {
  const giveUp = (): void => void socket.destroy(new Error('the TLS handshake has timed out'));
  await once(socket.once('timeout', giveUp), 'secureConnect');
  return socket.off('timeout', giveUp);
}
