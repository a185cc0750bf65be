import type { Client } from '#dist/client/index.js';
import type { Invocation, KeyInvocation, OperationResult } from '#dist/verification/linearizability/index.js';
import type { Caller } from './caller.ts';

/** The statuses for failed conditions, by error code. The error classes differ between builds. */
const refusals: Readonly<Record<string, OperationResult['status']>> = {
  VERSION_MISMATCH: 'version-mismatch',
  NOT_FOUND: 'not-found',
};

/** A caller for the typed client. It retries until it has a result, so any other error is a bug. */
export class TypedCaller implements Caller {
  readonly kinds = [
    'getm',
    'getm',
    'getm',
    'append',
    'append',
    'set',
    'cas',
    'delete',
    'put-hash',
    'batch',
  ] as const;
  readonly retries = true;
  readonly #client: Client;

  constructor(client: Client) {
    this.#client = client;
  }

  async ready(): Promise<void> {}

  async call(invocation: Invocation): Promise<OperationResult> {
    try {
      return await this.#call(invocation);
    } catch (error) {
      const { code = '', version } = error as { code?: string; version?: number };
      const status = refusals[code];
      if (status === undefined) throw error;
      const refusal = version === undefined ? { status } : { status, version };
      if (invocation.kind !== 'batch') return refusal;
      return { status: 'not-applied', results: [refusal, { status: 'not-applied' }] };
    }
  }

  close(): Promise<void> {
    return this.#client.close();
  }

  async #call({
    kind,
    key,
    value = '',
    version = 0,
    ttlMs = 0,
    ops = [],
  }: Invocation): Promise<OperationResult> {
    const db = this.#client;
    const lifetime = ttlMs === 0 ? {} : { ttl: ttlMs };
    switch (kind) {
      case 'getm': {
        const entry = await db.get(key);
        if (entry === null) return { status: 'not-found' };
        return { status: 'ok', value: entry.string(), version: entry.version, ttlMs: entry.ttl ?? 0 };
      }
      case 'append':
        return { status: 'ok', ...(await db.append(key, value)) };
      case 'set':
        return { status: 'ok', ...(await db.put(key, value, lifetime)) };
      case 'cas':
        return { status: 'ok', ...(await db.cas(key, version, value, lifetime)) };
      case 'delete':
        return { status: (await db.delete(key)).deleted ? 'ok' : 'not-found' };
      case 'put-hash': {
        const { previous, version: made } = await db.putHash(key, value);
        return { status: 'ok', value: Buffer.from(previous).toString(), version: made };
      }
      case 'batch': {
        const { versions } = await db.batch(ops.map((op) => batchStep(key, op)));
        const results = versions.map(
          (made) => ({ status: 'ok', ...(made !== null && { version: made }) }) as const,
        );
        return { status: 'ok', results };
      }
      default:
        throw new Error(`the typed caller does not support ${kind}`);
    }
  }
}

function batchStep(key: string, { kind, value = '', version = 0 }: KeyInvocation) {
  if (kind === 'append') return { op: 'append', key, value: value } as const;
  if (kind === 'check') return { op: 'check', key, version } as const;
  throw new Error(`${kind} is not supported in a batch`);
}
