import { createPrng, type Prng } from '../../base/prng.ts';
import type { Outcome } from '../../common/errors.ts';
import { ClientCore } from '../../client/core.ts';
import type { Credentials } from '../../api/wire/credentials.ts';
import type { OperationResult } from '../linearizability/index.ts';
import { parseReply } from '../../api/rpc/rpc-replies.ts';
import { ClientPipe } from './client-pipe.ts';
import type { PipeServer } from './pipe-server-end.ts';
import { SimFailure } from './failure.ts';
import type { SimNetwork } from './network.ts';
import { SimProcess, type ClockSkew } from './process.ts';
import type { Scheduler } from './scheduler.ts';
import { simAddress, simServerAt } from './sim-address.ts';

export interface TypedClientOptions {
  /** The client's ID in network partitions. It differs from all server IDs. */
  readonly id: number;
  readonly network: SimNetwork;
  readonly scheduler: Scheduler;
  readonly prng: Prng;
  readonly skew: ClockSkew;
  /** The servers that the client may connect to. */
  readonly servers: readonly PipeServer[];
  readonly connectTimeoutMs: number;
  /** The name in the client's certificate, if it has one. */
  readonly certificate?: string;
  /** The client's password or token, if it has one. */
  readonly credentials?: Credentials | null;
}

/** A typed client's core in a process of its own. */
export interface TypedClient {
  readonly process: SimProcess;
  readonly core: ClientCore;
}

/** Creates a production typed client that reaches simulated servers over simulated streams. The caller starts it. */
export function makeTypedClient(options: TypedClientOptions): TypedClient {
  const { id, network, scheduler, prng, skew, servers, connectTimeoutMs, certificate, credentials } = options;
  const process = new SimProcess(scheduler, skew, (callback) => callback());
  const client = { id, process, ...(certificate !== undefined && { certificate }) };
  const core = new ClientCore({
    clock: process.clock,
    prng: createPrng(prng.uint32()),
    dial: (address, handler) => {
      const server = servers.find((one) => one.id === simServerAt(address));
      if (server === undefined) throw new SimFailure(`unknown host: ${address.host}`);
      return new ClientPipe(network, scheduler, client, server, handler);
    },
    servers: servers.map(({ id }) => simAddress(id)),
    learnServers: false,
    clusterId: '',
    credentials: credentials ? (done) => done(credentials) : null,
    connectTimeoutMs,
    emit: () => undefined,
  });
  return { process, core };
}

/** The outcome of a call as its caller sees it. */
export type TypedAnswer =
  | {
      readonly ok: true;
      readonly result: OperationResult;
      /** The key's version after the call, or 0 if it does not exist. */
      readonly version: number;
    }
  | { readonly ok: false; readonly outcome: Outcome; readonly code: string };

/** Appends to a key. `deadlineMs` is on the client's clock. */
export function appendBy(
  core: ClientCore,
  { key, value, deadlineMs }: { readonly key: string; readonly value: string; readonly deadlineMs: number },
  done: (answer: TypedAnswer) => void,
): void {
  const op = { op: 'append', key, value: Buffer.from(value), when: 'always' } as const;
  core.write({ ops: [op], atomic: false, fence: null, deadlineMs }, (outcome) => {
    if (outcome.ok) done({ ok: true, result: { status: 'ok' }, version: outcome.value[0]?.version ?? 0 });
    else done({ ok: false, outcome: outcome.error.outcome, code: outcome.error.code });
  });
}

/** Reads a key, linearizably. */
export function getBy(
  core: ClientCore,
  { key, deadlineMs }: { readonly key: string; readonly deadlineMs: number },
  done: (answer: TypedAnswer) => void,
): void {
  const request = { type: 'get', stale: false, keys: [key] } as const;
  core.call({ request, parse: parseReply.get, deadlineMs, waits: false, only: null }, (outcome) => {
    if (!outcome.ok) return done({ ok: false, outcome: outcome.error.outcome, code: outcome.error.code });
    const [record = null] = outcome.value;
    if (record === null) return done({ ok: true, result: { status: 'not-found' }, version: 0 });
    const value = Buffer.from(record.value).toString('latin1');
    done({ ok: true, result: { status: 'ok', value }, version: record.version });
  });
}
