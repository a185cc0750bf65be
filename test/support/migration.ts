/** Helpers for the tests of `kvraft import etcd` and `kvraft export etcd`. */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import type { TestContext } from 'node:test';
import { createPrng } from '#dist/base/prng.js';
import type { Program } from './command.ts';
import { etcdctl } from './etcd.ts';
import { until } from './processes.ts';
import { Proxy } from './proxy.ts';

type Bytes = string | Uint8Array;

interface JsonKv {
  readonly key: string;
  readonly value?: string;
  readonly lease?: string;
}

export const base64 = (bytes: Bytes): string => Buffer.from(bytes).toString('base64');

/** An etcd or a kvraft without authentication, reached through the JSON gateway, which the commands do not use. */
export class Store {
  readonly port: number;
  readonly endpoint: string;

  constructor(port = 0) {
    this.port = port;
    this.endpoint = `127.0.0.1:${port}`;
  }

  async post<T = object>(path: string, body: object): Promise<T> {
    const response = await fetch(`http://${this.endpoint}/v3/${path}`, {
      method: 'POST',
      body: JSON.stringify(body),
    });
    const text = await response.text();
    assert.ok(response.ok, `${path}: ${text}`);
    return JSON.parse(text) as T;
  }

  async put(key: Bytes, value: Bytes, lease = '0'): Promise<void> {
    await this.post('kv/put', { key: base64(key), value: base64(value), lease });
  }

  async get(key: string): Promise<JsonKv | undefined> {
    return (await this.post<{ kvs?: JsonKv[] }>('kv/range', { key: base64(key) })).kvs?.[0];
  }

  async waitFor(key: string): Promise<void> {
    await until(`${key} exists`, () => this.get(key));
  }

  /** One line for each key, with a hash of its value and its lease. */
  async keys(): Promise<string[]> {
    const { kvs = [] } = await this.post<{ kvs?: JsonKv[] }>('kv/range', { key: 'AA==', range_end: 'AA==' });
    const hash = (value: string): string => createHash('sha256').update(value).digest('hex');
    return kvs.map(({ key, value = '', lease = '0' }) => `${key} ${hash(value)} ${lease}`);
  }

  /** One line for each lease, with its id and granted TTL. */
  async leases(): Promise<string[]> {
    const { leases = [] } = await this.post<{ leases?: { ID: string }[] }>('lease/leases', {});
    const line = async ({ ID }: { ID: string }): Promise<string> =>
      `${ID} ${(await this.post<{ grantedTTL: string }>('lease/timetolive', { ID })).grantedTTL}`;
    return (await Promise.all(leases.map(line))).sort();
  }

  /** Runs `etcdctl` commands that must succeed, and returns their output. */
  async ctl(...lines: string[]): Promise<string> {
    let output = '';
    for (const line of lines) {
      const { code, stdout, stderr } = await etcdctl(this.port, line.split(' '));
      assert.equal(code, 0, `${line}: ${stderr}`);
      output += stdout;
    }
    return output;
  }

  /** A second endpoint of this store. While it is cut, it behaves like a frozen server. */
  async proxy(t: TestContext): Promise<Proxy> {
    const proxy = await Proxy.open(this.port, createPrng(1));
    t.after(() => proxy.close());
    return proxy;
  }
}

/** Waits until a command has printed a match to standard error. */
export async function printed(command: Program, pattern: RegExp): Promise<void> {
  await until(`${pattern} is printed`, () =>
    Promise.resolve(pattern.test(command.stderr) || command.process.exitCode !== null),
  );
  assert.match(command.stderr, pattern);
}
