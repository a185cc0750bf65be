import {
  HistoryRecorder,
  type Invocation,
  type OperationResult,
} from '#dist/verification/linearizability/index.js';
import type { Prng } from '#dist/base/prng.js';
import { TextClient, type TextReply } from '../text-client.ts';
import { checkRecorded } from './check-recorded.ts';
import type { KvClient, KvClients, KvClientsOptions } from './kv-clients.ts';

/** Longer than a server takes to report a missing quorum. */
const TIMEOUT_MS = 6_000;
const RETRY_MS_MAX = 40;

interface Versioned {
  readonly value: string;
  readonly version: number;
}

const storage = (head: string, value: string): string => `${head} ${value.length}\r\n${value}\r\n`;

/** Text protocol clients. The protocol has no append, so they read and then compare-and-swap. */
export class TextKvClients implements KvClients {
  readonly prng: Prng;
  readonly #options: KvClientsOptions;
  readonly #recorder = new HistoryRecorder(() => performance.now(), { model: 'versioned' });
  #pinned = 0;

  constructor(options: KvClientsOptions) {
    this.#options = options;
    this.prng = options.prng;
  }

  open(name: string): KvClient {
    return new TextKvClient(name, this);
  }

  async prepare(keys: readonly string[]): Promise<void> {
    const client = new TextKvClient('founder', this);
    for (const key of keys) await client.create(key);
    client.close();
  }

  async tryAppend(server: number, key: string, token: string): Promise<boolean> {
    const done = await this.#tryOnce(server, async (client) => {
      const { value, version } = await client.read(key);
      return client.swap(key, version, value + token);
    });
    return done ?? false;
  }

  tryGet(server: number, key: string): Promise<string | null> {
    return this.#tryOnce(server, async (client) => (await client.read(key)).value);
  }

  async #tryOnce<T>(server: number, act: (client: TextKvClient) => Promise<T>): Promise<T | null> {
    const client = new TextKvClient(`pinned-${++this.#pinned}`, this, server);
    try {
      return await act(client);
    } catch {
      return null;
    } finally {
      client.close();
    }
  }

  check(): void {
    checkRecorded(this.#recorder);
  }

  /** The port of the given server, or of a random one for null. */
  pickPort(server: number | null): number {
    const { servers, portOf } = this.#options;
    return portOf(server ?? servers[this.prng.below(servers.length)] ?? 0);
  }

  call(client: string, invocation: Invocation): ReturnType<HistoryRecorder['call']> {
    return this.#recorder.call(client, invocation);
  }
}

class TextKvClient implements KvClient {
  readonly #name: string;
  readonly #clients: TextKvClients;
  /** The only server to use, or null for any. */
  readonly #pinned: number | null;
  #connection: TextClient | null = null;
  #closed = false;

  constructor(name: string, clients: TextKvClients, pinned: number | null = null) {
    this.#name = name;
    this.#clients = clients;
    this.#pinned = pinned;
  }

  /**
   * A swap with an unknown outcome is retried unchanged, because it can succeed at most once for a version.
   * If it fails, the key has changed, and the value shows whether this client changed it.
   */
  append(key: string, token: string): Promise<void> {
    let seen: Versioned | null = null;
    return this.#insist(async () => {
      seen ??= await this.read(key);
      if (`;${seen.value}`.includes(`;${token}`)) return;
      if (await this.swap(key, seen.version, seen.value + token)) return;
      seen = null;
      throw new Error('another client was faster');
    });
  }

  get(key: string): Promise<string> {
    return this.#insist(async () => (await this.read(key)).value);
  }

  create(key: string): Promise<void> {
    return this.#insist(async () => {
      const { line } = await this.#ask({ kind: 'set', key, value: '' }, storage(`set ${key} 0`, ''));
      if (!line.startsWith('OK ')) throw new Error(line);
    });
  }

  async read(key: string): Promise<Versioned> {
    const { line, value } = await this.#ask({ kind: 'getm', key }, `getm ${key}\r\n`);
    if (value === null) throw new Error(line);
    return { value: value.toString('latin1'), version: Number(line.split(' ')[1]) };
  }

  /** Compares and swaps, and returns whether the key still had the version. */
  async swap(key: string, version: number, value: string): Promise<boolean> {
    const call = { kind: 'cas', key, version, value } as const;
    const { line } = await this.#ask(call, storage(`cas ${key} 0 ${version}`, value));
    if (line === 'ERR_VERSION') return false;
    if (!line.startsWith('OK ')) throw new Error(line);
    return true;
  }

  close(): void {
    this.#closed = true;
    this.#connection?.close();
  }

  /** Retries on random servers until `act` succeeds. */
  async #insist<T>(act: () => Promise<T>): Promise<T> {
    while (!this.#closed) {
      try {
        return await act();
      } catch {
        await new Promise((resolve) => setTimeout(resolve, this.#clients.prng.float() * RETRY_MS_MAX));
      }
    }
    throw new Error('the client was closed');
  }

  /** Sends a request and records it in the history. After an error, its outcome is unknown. */
  async #ask(call: Invocation, bytes: string): Promise<TextReply> {
    const recorded = this.#clients.call(this.#name, call);
    try {
      this.#connection ??= await TextClient.connect(this.#clients.pickPort(this.#pinned));
      const reply = await withTimeout(this.#connection.send(bytes));
      const result = resultOf(reply);
      if (result === null) throw new Error(reply.line);
      recorded.ok(result);
      return reply;
    } catch (error) {
      recorded.unknown();
      this.#connection?.close();
      this.#connection = null;
      throw error;
    }
  }
}

/** Returns null for an error that leaves the outcome unknown. */
function resultOf({ line, value }: TextReply): OperationResult | null {
  const [word = '', version, ttl] = line.split(' ');
  if (word === 'OK') return { status: 'ok', version: Number(version) };
  if (word === 'ERR_NOT_FOUND') return { status: 'not-found' };
  if (word === 'ERR_VERSION') return { status: 'version-mismatch' };
  if (word !== 'VALUE' || value === null) return null;
  const text = value.toString('latin1');
  return { status: 'ok', value: text, version: Number(version), ttlMs: Number(ttl) * 1_000 };
}

function withTimeout<T>(answer: Promise<T>): Promise<T> {
  let timer: NodeJS.Timeout;
  const timeout = new Promise<never>((_resolve, reject) => {
    timer = setTimeout(() => reject(new Error('no answer')), TIMEOUT_MS);
  });
  return Promise.race([answer, timeout]).finally(() => clearTimeout(timer));
}
