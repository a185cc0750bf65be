import type { Prng } from '#dist/base/prng.js';
import type { Invocation, OperationKind, OperationResult } from '#dist/verification/linearizability/index.js';
import { TextClient, type TextReply } from '../../support/text-client.ts';
import type { Caller } from './caller.ts';

const RETRY_MS = 20;

/** A client that reconnects to a random server when its connection breaks, and never retries a request. */
abstract class LineCaller implements Caller {
  abstract readonly kinds: readonly OperationKind[];
  readonly retries = false;
  readonly #ports: readonly number[];
  readonly #prng: Prng;
  #connection: TextClient | null = null;

  constructor(ports: readonly number[], prng: Prng) {
    this.#ports = ports;
    this.#prng = prng;
  }

  async ready(): Promise<void> {
    while (this.#connection === null) {
      const port = this.#ports[this.#prng.below(this.#ports.length)] ?? 0;
      this.#connection = await TextClient.connect(port).catch(() => null);
      if (this.#connection === null) await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
    }
  }

  async call(invocation: Invocation): Promise<OperationResult> {
    if (this.#connection === null) throw new Error('not connected');
    try {
      const reply = await this.#connection.send(this.encode(invocation));
      const result = this.resultOf(invocation, reply);
      if (result === null) throw new Error(reply.line);
      return result;
    } catch (error) {
      await this.close();
      throw error;
    }
  }

  async close(): Promise<void> {
    this.#connection?.close();
    this.#connection = null;
  }

  protected abstract encode(invocation: Invocation): string;
  /** Returns null if the reply leaves the outcome unknown. */
  protected abstract resultOf(invocation: Invocation, reply: TextReply): OperationResult | null;
}

const seconds = (ms: number): number => Math.ceil(ms / 1_000);

/** A caller for the text protocol. */
export class TextCaller extends LineCaller {
  readonly kinds = ['getm', 'getm', 'set', 'cas', 'delete'] as const;

  protected encode({ kind, key, value = '', version, ttlMs = 0 }: Invocation): string {
    const data = `${value.length}\r\n${value}\r\n`;
    if (kind === 'set') return `set ${key} ${seconds(ttlMs)} ${data}`;
    if (kind === 'cas') return `cas ${key} ${seconds(ttlMs)} ${version} ${data}`;
    return `${kind} ${key}\r\n`;
  }

  protected resultOf(_: Invocation, { line, value }: TextReply): OperationResult | null {
    const [word = '', version, ttl] = line.split(' ');
    if (word === 'OK') return { status: 'ok', version: Number(version) };
    if (word === 'DELETED') return { status: 'ok' };
    if (word === 'ERR_NOT_FOUND') return { status: 'not-found' };
    if (word === 'ERR_VERSION') return { status: 'version-mismatch' };
    if (value === null) return null;
    return {
      status: 'ok',
      value: value.toString('latin1'),
      version: Number(version),
      ttlMs: Number(ttl) * 1_000,
    };
  }
}

/** A caller for memcached's meta commands, which return versions. */
export class MemcachedCaller extends LineCaller {
  readonly kinds = ['getm', 'getm', 'set', 'cas', 'append', 'increment', 'delete'] as const;

  protected encode({ kind, key, value = '', version, ttlMs = 0, by, initial }: Invocation): string {
    const data = (flags: string): string => `ms ${key} ${value.length} c ${flags}\r\n${value}\r\n`;
    const ttl = `T${seconds(ttlMs)}`;
    switch (kind) {
      case 'getm':
        return `mg ${key} v c\r\n`;
      case 'set':
        return data(ttl);
      case 'cas':
        return data(`${ttl} C${version}`);
      case 'append':
        return data('MA N0');
      case 'increment':
        return `ma ${key} v c N0 J${initial} D${by}\r\n`;
      case 'delete':
        return `md ${key}\r\n`;
      default:
        throw new Error(`the memcached caller does not support ${kind}`);
    }
  }

  protected resultOf({ kind }: Invocation, { line, value }: TextReply): OperationResult | null {
    const [word = ''] = line.split(' ');
    const version = / c(\d+)/.exec(line)?.[1];
    const made = version === undefined ? {} : { version: Number(version) };
    if (word === 'VA') return { status: 'ok', value: value?.toString('latin1') ?? '', ...made };
    if (word === 'HD') return { status: 'ok', ...made };
    if (word === 'EN' || word === 'NF') return { status: 'not-found' };
    if (word === 'EX') return { status: 'version-mismatch' };
    return kind === 'increment' && line.includes('non-numeric') ? { status: 'not-a-number' } : null;
  }
}
