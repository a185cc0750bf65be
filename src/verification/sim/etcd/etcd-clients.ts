import { createPrng, type Prng } from '../../../base/prng.ts';
import { filled, write } from '../../../server/protocols/etcd/answers/calling.ts';

import {
  CompactionRequest,
  DeleteRangeRequest,
  PutRequest,
  RangeRequest,
} from '../../../server/protocols/etcd/wire/messages/kv.ts';
import {
  answersOf,
  checkHistory,
  HistoryRecorder,
  mayChange,
  transactionOf,
  type Invocation,
  type OperationResult,
} from '../../linearizability/index.ts';
import type { PastLog } from '../past-log.ts';
import type { SimRpcServer } from '../rpc-server.ts';
import type { Scheduler } from '../scheduler.ts';
import type { Transcript } from '../transcript.ts';
import type { ConfirmedVersion, SeenRecord } from '../watch-log.ts';
import type { WorldOptions } from '../world-options.ts';
import { EtcdCaller, SimEtcdPort, type EtcdEntrance, type MakeCall } from './etcd-port.ts';
import { EtcdWatcher } from './etcd-watcher.ts';
import { bytesOf, drawTransaction, found, textOf, txnOf, txnResult } from './requests.ts';

const CHECK_STEPS_MAX = 500_000;
const PREFIX = 'etcd-';

/** The maximum extra delay before a client's next request after a failure. */
const FAILED_MS_MAX = 20;
/**
 * The clients write to new keys after this many writes with an unknown outcome. Each one multiplies the checker's work, so a
 * long outage would otherwise leave the history undecided.
 */
const UNKNOWN_MAX = 4;

/** Keys with a common prefix. No request spans two groups, so the checker searches each group separately. */
interface KeyGroup {
  readonly keys: readonly string[];
  readonly leasedKeys: readonly string[];
  readonly range: { readonly key: Uint8Array; readonly range_end: Uint8Array };
  /** The number of writes with an unknown outcome. */
  unknownCount: number;
}

function createGroup(number: number): KeyGroup {
  const prefix = `${PREFIX}${number}-`;
  return {
    keys: ['a', 'b', 'c'].map((name) => prefix + name),
    leasedKeys: ['1', '2', '3', '4'].map((name) => `${prefix}leased-${name}`),
    range: { key: bytesOf(prefix), range_end: bytesOf(`${prefix}\xff`) },
    unknownCount: 0,
  };
}

/** One client, which sends one request at a time. */
interface Actor {
  readonly name: string;
  readonly prng: Prng;
  values: number;
  hasFailed: boolean;
}

/** A request as it appears in the history, and the function that sends it. */
interface Request {
  readonly asked: Invocation;
  readonly send: (entrance: EtcdEntrance, call: MakeCall<OperationResult>) => void;
}

/**
 * etcd clients that talk to random servers. They read and write a few keys with single requests and
 * transactions, watch them, read them at past revisions, and compact.
 */
export class EtcdClients {
  readonly #scheduler: Scheduler;
  readonly #world: WorldOptions;
  readonly #transcript: Transcript;
  readonly #past: PastLog;
  readonly #caller: EtcdCaller;
  readonly #recorder: HistoryRecorder;
  readonly #watchers: readonly EtcdWatcher[];
  readonly #groups = [createGroup(0)];
  /** The last record of each key that any client saw. */
  readonly #seen = new Map<string, SeenRecord>();
  readonly #confirmed: ConfirmedVersion[] = [];
  /** The revisions that were reported to clients, in ascending order. */
  readonly #revisions: number[] = [1];
  #working = true;
  #pending = 0;
  readonly counts = { ok: 0, failed: 0, unknown: 0, undecided: 0 };

  constructor(
    servers: readonly SimRpcServer[],
    scheduler: Scheduler,
    world: WorldOptions,
    prng: Prng,
    transcript: Transcript,
    past: PastLog,
  ) {
    this.#scheduler = scheduler;
    this.#world = world;
    this.#transcript = transcript;
    this.#past = past;
    const ports = servers.map((server) => new SimEtcdPort(server, world.requestTimeoutMs));
    this.#caller = new EtcdCaller(ports, scheduler, world);
    this.#recorder = new HistoryRecorder(() => scheduler.nowMs, { model: 'versioned' });
    this.#watchers = Array.from({ length: world.etcdClients }, (_, at) => {
      const own = createPrng(prng.uint32());
      this.#next({ name: `e${at}`, prng: own, values: 0, hasFailed: false });
      return new EtcdWatcher({
        ...{ name: `e${at}.watch`, prefix: PREFIX, caller: this.#caller, scheduler, transcript, past },
        prng: createPrng(own.uint32()),
        earlierRevision: () => this.#anyRevision(own),
      });
    });
  }

  stop(): void {
    this.#working = false;
    for (const watcher of this.#watchers) watcher.stop();
  }

  get isIdle(): boolean {
    const last = this.#confirmed.reduce((latest, { version }) => Math.max(latest, version), 0);
    return this.#pending === 0 && this.#watchers.every((watcher) => watcher.hasSeen(last));
  }

  check(): string | null {
    const lasting = { keys: this.#groups.flatMap(({ keys }) => keys), checkAppend: () => null };
    for (const { log } of this.#watchers) {
      const wrong = log.check(this.#confirmed, lasting);
      if (wrong !== null) return `${wrong} (etcd client)`;
    }
    const { verdict, keys, versionFaults } = checkHistory(this.#recorder.history(), {
      stepsMax: CHECK_STEPS_MAX,
    });
    if (verdict === 'unknown') this.counts.undecided++;
    if (verdict !== 'illegal') return null;
    const why =
      versionFaults[0]?.message ?? keys.find(({ blocked }) => blocked !== undefined)?.blocked?.reason;
    return `the history of the etcd clients is not linearizable: ${why}`;
  }

  #anyRevision(prng: Prng): number {
    return this.#revisions[prng.below(this.#revisions.length)] as number;
  }

  /** Returns the group that receives writes. */
  #currentGroup(): KeyGroup {
    const groups = this.#groups;
    if ((groups.at(-1) as KeyGroup).unknownCount >= UNKNOWN_MAX) groups.push(createGroup(groups.length));
    return groups.at(-1) as KeyGroup;
  }

  #next(actor: Actor): void {
    if (!this.#working) return;
    const { prng } = actor;
    const waitMs = prng.float() * (this.#world.thinkMsMax * 2 + (actor.hasFailed ? FAILED_MS_MAX : 0));
    this.#scheduler.schedule(0.1 + waitMs, () => {
      if (!this.#working) return;
      if (prng.chance(0.03)) this.#compact(actor);
      else if (prng.chance(0.1)) this.#lease(actor);
      else this.#operate(actor);
    });
  }

  #compact(actor: Actor): void {
    const revision = this.#anyRevision(actor.prng);
    this.#pending++;
    this.#transcript.add(`${actor.name} compacts to ${revision}`);
    this.#caller.ask<true>(
      actor.prng,
      ({ kv }, call) =>
        kv.Compact(
          filled(CompactionRequest, { revision }),
          call(() => true),
        ),
      (ending) => {
        this.#pending--;
        // Revision r is version r - 1, which stays readable, so only versions up to r - 2 are compacted.
        if (ending === true || ending === 'compacted') this.#past.gone(revision - 2);
        this.#next(actor);
      },
    );
  }

  /** Attaches a few keys to a new lease, and revokes it or lets it expire. Only the watchers check these keys. */
  #lease(actor: Actor): void {
    const { name, prng } = actor;
    const keys = this.#currentGroup().leasedKeys.filter(() => prng.chance(0.6));
    const ttlMs = 20 + prng.below(300);
    const isRevoked = prng.chance(0.5);
    this.#pending++;
    this.#transcript.add(`${name} leases ${keys.length} keys`);
    this.#caller.ask<true>(
      prng,
      ({ backend }, makeCall) => {
        const call = makeCall<object>(() => true);
        write(backend, { op: 'lease-grant', ttlMs }, call, ({ lease = 0 }) => {
          const ifHeld = keys.map(
            (key) => ({ step: 'put', key, value: bytesOf(name), lease, withPrevious: false }) as const,
          );
          write(
            backend,
            { op: 'transaction', transaction: { conditions: [], ifHeld, otherwise: [] } },
            call,
            () => {
              if (isRevoked) write(backend, { op: 'lease-revoke', lease }, call, () => call.answer({}));
              else call.answer({});
            },
          );
        });
      },
      () => {
        this.#pending--;
        this.#next(actor);
      },
    );
  }

  #operate(actor: Actor): void {
    const { name, prng } = actor;
    const group = this.#currentGroup();
    const { asked, send } = this.#draw(actor, group);
    const call = this.#recorder.call(name, asked);
    this.#pending++;
    this.#transcript.add(`${name} sends a ${asked.kind}`);
    this.#caller.ask(prng, send, (ending) => {
      this.#pending--;
      actor.hasFailed = typeof ending === 'string';
      if (typeof ending !== 'string') {
        this.counts.ok++;
        this.#answered(asked, ending);
        call.ok(ending);
      } else if (ending === 'unknown') {
        this.counts.unknown++;
        if (mayChange(asked)) group.unknownCount++;
        call.unknown();
      } else {
        this.counts.failed++;
        call.fail();
      }
      this.#transcript.add(`${name} ${typeof ending === 'string' ? ending : 'ok'}`);
      this.#next(actor);
    });
  }

  #answered(asked: Invocation, result: OperationResult): void {
    for (const { key, kind, value: written, result: answer } of answersOf(asked, result)) {
      const { version, value = written } = answer ?? {};
      if (version === undefined) continue;
      if (version > (this.#revisions.at(-1) ?? 0)) this.#revisions.push(version);
      if (value !== undefined) this.#seen.set(key, { version, value });
      if (kind !== 'getm') this.#confirmed.push({ key, version });
    }
  }

  #draw(actor: Actor, group: KeyGroup): Request {
    const { prng } = actor;
    const key = group.keys[prng.below(group.keys.length)] as string;
    const value = `${actor.name}.${++actor.values};`;
    switch (prng.below(8)) {
      case 0:
        return put(key, value);
      case 1:
        return exchange(key, value);
      case 2:
        return remove(key);
      case 3:
        return get(key);
      case 4:
        // Includes earlier groups, to check what an outage has left in them.
        return getAll(this.#groups[prng.below(this.#groups.length)] as KeyGroup);
      case 5:
        return removeAll(group);
      default:
        return this.#transaction(actor, group);
    }
  }

  #transaction(actor: Actor, { keys }: KeyGroup): Request {
    const asked = drawTransaction(actor.prng, {
      keys,
      seen: (key) => this.#seen.get(key),
      value: () => `${actor.name}.${++actor.values};`,
    });
    const send: Request['send'] = ({ kv }, call) =>
      kv.Txn(
        txnOf(asked),
        call((response) => txnResult(asked, response, revisionIn(response))),
      );
    return { asked, send };
  }
}

const revisionIn = ({
  header,
}: {
  readonly header?: { readonly revision?: number | undefined } | undefined;
}): number => header?.revision ?? 0;

function put(key: string, value: string): Request {
  const request = filled(PutRequest, { key: bytesOf(key), value: bytesOf(value) });
  return {
    asked: { kind: 'set', key, value },
    send: ({ kv }, call) =>
      kv.Put(
        request,
        call((response) => ({ status: 'ok', version: revisionIn(response) })),
      ),
  };
}

/** A put with `prev_kv`, recorded as a transaction that reads and then writes. */
function exchange(key: string, value: string): Request {
  const request = filled(PutRequest, { key: bytesOf(key), value: bytesOf(value), prev_kv: true });
  return {
    asked: transactionOf({
      ifHeld: [
        { kind: 'getm', key },
        { kind: 'set', key, value },
      ],
    }),
    send: ({ kv }, call) =>
      kv.Put(
        request,
        call((response) => did(found(response.prev_kv), { status: 'ok', version: revisionIn(response) })),
      ),
  };
}

function remove(key: string): Request {
  const request = filled(DeleteRangeRequest, { key: bytesOf(key) });
  return {
    asked: { kind: 'delete', key },
    send: ({ kv }, call) =>
      kv.DeleteRange(
        request,
        call((response) =>
          response.deleted === 1 ? { status: 'ok', version: revisionIn(response) } : { status: 'not-found' },
        ),
      ),
  };
}

function removeAll({ keys, range }: KeyGroup): Request {
  const request = filled(DeleteRangeRequest, { ...range, prev_kv: true });
  return {
    asked: transactionOf({
      ifHeld: keys.flatMap((key): Invocation[] => [
        { kind: 'getm', key },
        { kind: 'delete', key },
      ]),
    }),
    send: ({ kv }, call) =>
      kv.DeleteRange(
        request,
        call((response) => {
          const version = revisionIn(response);
          const results = eachKey(keys, response.prev_kvs).flatMap((before): OperationResult[] => [
            before,
            before.status === 'ok' ? { status: 'ok', version } : before,
          ]);
          return did(...results);
        }),
      ),
  };
}

function get(key: string): Request {
  const request = filled(RangeRequest, { key: bytesOf(key) });
  return {
    asked: { kind: 'getm', key },
    send: ({ kv }, call) =>
      kv.Range(
        request,
        call((response) => found(response.kvs?.[0])),
      ),
  };
}

function getAll({ keys, range }: KeyGroup): Request {
  return {
    asked: transactionOf({ ifHeld: keys.map((key): Invocation => ({ kind: 'getm', key })) }),
    send: ({ kv }, call) =>
      kv.Range(
        filled(RangeRequest, range),
        call((response) => did(...eachKey(keys, response.kvs))),
      ),
  };
}

const did = (...results: readonly OperationResult[]): OperationResult => ({
  status: 'ok',
  held: true,
  results,
});

type KeyValues = NonNullable<Parameters<typeof found>[0]>;

/** Returns the read result for each key. */
const eachKey = (keys: readonly string[], kvs: readonly KeyValues[] = []): OperationResult[] =>
  keys.map((key) => found(kvs.find((kv) => textOf(kv.key) === key)));
