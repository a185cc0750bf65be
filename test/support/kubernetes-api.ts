import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { Agent, request } from 'node:https';
import { text } from 'node:stream/consumers';

type Method = 'GET' | 'POST' | 'PATCH' | 'DELETE';

/** The fields of a Kubernetes object that these tests use. */
export interface KubernetesObject {
  readonly kind: string;
  readonly metadata: {
    readonly name: string;
    readonly uid: string;
    readonly resourceVersion: string;
    readonly creationTimestamp: string;
    /** In a page of a list, the token for the next page. */
    readonly continue?: string;
  };
  readonly items?: readonly KubernetesObject[];
}

export interface KubernetesAnswer {
  readonly status: number;
  readonly text: string;
}

export interface KubernetesEvent {
  readonly type: 'ADDED' | 'MODIFIED' | 'DELETED' | 'BOOKMARK' | 'ERROR';
  readonly object: KubernetesObject;
}

/** The HTTP API of a `kube-apiserver` on this machine. */
export class KubernetesApi {
  readonly port: number;
  readonly token: string;
  readonly #agent = new Agent({ keepAlive: true, rejectUnauthorized: false });
  readonly #socketPath: string | undefined;

  /** With `socketPath`, it connects to that Unix socket instead of the port. */
  constructor(port: number, token: string, socketPath?: string) {
    this.#socketPath = socketPath;
    this.port = port;
    this.token = token;
  }

  /** Sends a request. Rejects only if there is no response. */
  async ask(method: Method, path: string, body?: object): Promise<KubernetesAnswer> {
    const response = await this.#send(method, path, body);
    return { status: response.statusCode ?? 0, text: await text(response) };
  }

  /** Sends a request that must succeed, and returns the response's object. */
  async call<T = KubernetesObject>(method: Method, path: string, body?: object): Promise<T> {
    const answer = await this.ask(method, path, body);
    if (answer.status >= 300) throw new Error(`${method} ${path}: ${answer.status} ${answer.text}`);
    return JSON.parse(answer.text) as T;
  }

  /** Reads all pages of a list. Throws if a page cannot be read. */
  async list(path: string, pageSize = 500): Promise<KubernetesObject & { readonly pages: number }> {
    const items: KubernetesObject[] = [];
    let next = '';
    for (let pages = 1; ; pages++) {
      const { status, text: body } = await this.ask('GET', `${path}?limit=${pageSize}&continue=${next}`);
      if (status !== 200) throw new Error(`${path}: ${status} ${body}`);
      const page = JSON.parse(body) as KubernetesObject;
      items.push(...(page.items ?? []));
      next = encodeURIComponent(page.metadata.continue ?? '');
      if (next === '') return { ...page, items, pages };
    }
  }

  /**
   * Yields the changes after a resource version until the server ends the watch. Throws if the watch is
   * refused or the connection breaks.
   */
  async *watch(path: string, resourceVersion: string): AsyncGenerator<KubernetesEvent, undefined> {
    const query = `?watch=true&allowWatchBookmarks=true&resourceVersion=${resourceVersion}`;
    const response = await this.#send('GET', path + query);
    if (response.statusCode !== 200)
      throw new Error(`${path}: ${response.statusCode} ${await text(response)}`);
    let rest = '';
    for await (const chunk of response.setEncoding('utf8')) {
      const lines = (rest + (chunk as string)).split('\n');
      rest = lines.pop() ?? '';
      for (const line of lines) yield JSON.parse(line) as KubernetesEvent;
    }
    return undefined;
  }

  /** Closes all connections. */
  close(): void {
    this.#agent.destroy();
  }

  async #send(method: Method, path: string, body?: object): Promise<IncomingMessage> {
    const type = method === 'PATCH' ? 'application/merge-patch+json' : 'application/json';
    const sent = request({
      ...{ host: '127.0.0.1', port: this.port, agent: this.#agent, method, path },
      socketPath: this.#socketPath,
      headers: { Authorization: `Bearer ${this.token}`, 'Content-Type': type },
    });
    const content = body === undefined ? '' : JSON.stringify(body);
    // Node.js does not delimit the body of a DELETE by itself.
    sent.setHeader('Content-Length', Buffer.byteLength(content)).end(content);
    const [response] = (await once(sent, 'response')) as [IncomingMessage];
    // Later errors are reported through the response.
    sent.on('error', () => undefined);
    return response;
  }
}
