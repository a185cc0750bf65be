/**
 * A deliberately simple model of the key-value state machine: full copies instead of rollback, and no
 * indexes, encodings or limits. Randomized tests compare the real machine against it.
 */
import { fnv1a } from '#dist/base/fnv1a.js';
import type { QuotaLimits, Usage } from '#dist/api/access-change.js';
import { bytes } from './kv.ts';
import type { Fence, KeyOp, Op } from '#dist/api/ops.js';
import type { OpResult } from '#dist/api/replies.js';
import type { FoundKey, TransactionRequest } from '#dist/api/transaction.js';
import { decodeResult, encodeResult, OWN_VERSION } from '#dist/api/transaction-codec.js';
import { decide, putsOf, runPlainly, type PlainKeys } from './txn/transactions.ts';

export interface NaiveRecord {
  value: string;
  flags: number;
  version: number;
  expiresAtMs: number;
  lease: number;
  /** Present only if the record has marks. */
  marks?: number;
}

interface NaiveState {
  version: number;
  /** The keys that have expired by this time are invisible. */
  expiredAtMs: number;
  flushAtMs: number;
  lastLease: number;
  readonly keys: Map<string, NaiveRecord>;
  readonly leases: Map<number, { ttlMs: number; expiresAtMs: number; name?: bigint }>;
}

/** The state right after a change. */
interface NaiveMoment {
  readonly expiredAtMs: number;
  readonly stampMs: number;
  readonly keys: ReadonlyMap<string, NaiveRecord>;
  readonly leases: NaiveState['leases'];
  /** The version of the last change in the same transaction. */
  transaction: number;
}

export class NaiveModel {
  readonly quotas = new Map<string, QuotaLimits>();
  /** Indexed by version. */
  readonly moments: NaiveMoment[] = [];
  #stampMs = 0;
  state: NaiveState = {
    version: 0,
    expiredAtMs: 0,
    flushAtMs: 0,
    lastLease: 0,
    keys: new Map(),
    leases: new Map(),
  };

  batch(ops: readonly Op[], atomic: boolean, stampMs: number, fence?: Fence): OpResult[] {
    this.#stampMs = stampMs;
    this.#flushDue(stampMs);
    if (this.#endedLeases(stampMs).length > 0) this.#expireAtOnce(stampMs);
    if (fence !== undefined) {
      this.#dropDue(fence.lock, stampMs);
      if (this.state.keys.get(fence.lock)?.version !== fence.token) {
        return ops.map(() => ({ status: 'fenced', version: 0 }));
      }
    }
    if (!atomic) return ops.map((op) => this.#executeAlone(op, stampMs));
    for (const op of ops) if ('key' in op) this.#dropDue(op.key, stampMs);
    const before = structuredClone(this.state);
    const sizes = [this.#sizes()];
    const done = ops.map((op) => {
      const one = this.#execute(op, stampMs, true);
      sizes.push(this.#sizes());
      return one;
    });
    const excess = done.some(({ failed }) => failed) ? [] : this.#excess(sizes);
    if (excess.length > 0)
      done[Math.min(...excess)] = { failed: true, result: { status: 'quota-exceeded', version: 0 } };
    if (done.every(({ failed }) => !failed)) {
      this.#groupChangesAfter(before.version);
      return done.map(({ result }) => result);
    }
    this.#rollBack(before);
    return done.map(({ failed, result: { status, version } }) => {
      if (!failed) return { status: 'not-applied', version: 0 };
      return { status, version: version > before.version ? 0 : version };
    });
  }

  /** Returns the keys that a transaction sees. Changes after version `before` are the transaction's own. */
  #found(before: number): FoundKey[] {
    const { moments } = this;
    const transactionOf = (version: number): number => {
      if (version > before) return OWN_VERSION;
      return moments[version]?.transaction ?? version;
    };
    return this.visible().map(([key, { version, value, lease }]) => {
      let created = version;
      let changes = 1;
      while (created > 0) {
        const earlier = moments[created - 1]?.keys.get(key);
        if (earlier === undefined) break;
        created = earlier.version;
        changes++;
      }
      const history = { created: transactionOf(created), changes, modified: transactionOf(version) };
      return { key, value: bytes(value), lease, ...history };
    });
  }

  #transact(transaction: TransactionRequest | null, stampMs: number): OpResult {
    if (transaction === null) return { status: 'not-applied', version: 0 };
    this.#expireAtOnce(stampMs);
    const held = decide(this.#found(Infinity), transaction);
    for (const key of putsOf(transaction, held)) this.#dropDue(key, stampMs);
    const before = structuredClone(this.state);
    const sizes = [this.#sizes()];
    const keys: PlainKeys = {
      all: () => this.#found(before.version),
      isAlive: (lease) => this.#isAlive(lease, stampMs),
      put: (key, value, lease) => {
        const version = ++this.state.version;
        const text = Buffer.from(value).toString('latin1');
        this.state.keys.set(key, { value: text, flags: 0, expiresAtMs: 0, lease, version });
        this.#changed();
      },
      delete: (key) => this.#remove(key),
    };
    const result = runPlainly(keys, transaction, held);
    const isTooMuch = this.#excess([...sizes, this.#sizes()]).length > 0;
    if (typeof result === 'string' || isTooMuch) {
      this.#rollBack(before);
      return { status: typeof result === 'string' ? result : 'quota-exceeded', version: 0 };
    }
    this.#groupChangesAfter(before.version);
    const { version } = this.state;
    const value = encodeResult(result);
    return { status: 'ok', version, value, flags: 0, outcome: decodeResult(transaction, version, value) };
  }

  #executeAlone(op: Op, stampMs: number): OpResult {
    if (op.op === 'transaction') return this.#transact(op.transaction, stampMs);
    if ('key' in op) this.#dropDue(op.key, stampMs);
    if (this.quotas.size === 0) return this.#execute(op, stampMs, false).result;
    const before = structuredClone(this.state);
    const sizes = [this.#sizes()];
    const { result } = this.#execute(op, stampMs, false);
    if (this.#excess([...sizes, this.#sizes()]).length === 0) return result;
    this.#rollBack(before);
    return { status: 'quota-exceeded', version: 0 };
  }

  /** Returns the usage of each quota. */
  #sizes(): Usage[] {
    return [...this.quotas.keys()].map((prefix) => {
      const own = [...this.state.keys].filter(([key]) => key.startsWith(prefix));
      const bytes = own.reduce((sum, [key, { value }]) => sum + key.length + value.length, 0);
      return { keys: own.length, bytes };
    });
  }

  /** For each quota that the operations exceed, returns the index of the last operation that increased its usage. */
  #excess(sizes: readonly Usage[][]): number[] {
    return [...this.quotas.values()].flatMap((limits, quota) => {
      const own = sizes.map((all) => all[quota] as Usage);
      const first = own[0] as Usage;
      const last = own.at(-1) as Usage;
      const isPast = (['keys', 'bytes'] as const).some(
        (what) => last[what] > first[what] && last[what] > (limits[what] ?? Infinity),
      );
      const step = own.findLastIndex(
        ({ keys, bytes }, at) =>
          at > 0 && (keys > (own[at - 1]?.keys ?? 0) || bytes > (own[at - 1]?.bytes ?? 0)),
      );
      return isPast ? [step - 1] : [];
    });
  }

  expire(stampMs: number): void {
    this.#stampMs = stampMs;
    this.#flushDue(stampMs);
    this.#expireAtOnce(stampMs);
    // These keys had already expired when they were written.
    for (const key of this.#expiredKeys(0, stampMs)) this.#remove(key);
  }

  /** Removes the leases and keys that have expired since the last call, in one transaction. */
  #expireAtOnce(stampMs: number): void {
    const { version, expiredAtMs } = this.state;
    this.state.expiredAtMs = stampMs;
    for (const lease of this.#endedLeases(stampMs)) this.#removeLease(lease);
    for (const key of this.#expiredKeys(expiredAtMs, stampMs)) this.#remove(key);
    this.#groupChangesAfter(version);
  }

  #endedLeases(stampMs: number): number[] {
    const ended = [...this.state.leases].filter(([, { expiresAtMs }]) => expiresAtMs <= stampMs);
    return ended.sort(([a, x], [b, y]) => x.expiresAtMs - y.expiresAtMs || a - b).map(([id]) => id);
  }

  #expiredKeys(afterMs: number, stampMs: number): string[] {
    const due = [...this.state.keys].filter(
      ([, { expiresAtMs }]) => expiresAtMs > afterMs && expiresAtMs <= stampMs,
    );
    return due
      .sort(([a, x], [b, y]) => x.expiresAtMs - y.expiresAtMs || (a < b ? -1 : 1))
      .map(([key]) => key);
  }

  #removeLease(id: number): void {
    const { keys, leases } = this.state;
    leases.delete(id);
    for (const key of [...keys.keys()].toSorted()) if (keys.get(key)?.lease === id) this.#remove(key);
  }

  #groupChangesAfter(version: number): void {
    for (const made of this.moments.slice(version + 1)) made.transaction = this.state.version;
  }

  /** Returns the keys that a read sees, now or at a past version. */
  visible(
    { keys, leases, expiredAtMs }: Omit<NaiveMoment, 'transaction' | 'stampMs'> = this.state,
  ): [string, NaiveRecord][] {
    return [...keys]
      .filter(([, record]) => !this.#isDue(record, expiredAtMs, leases))
      .toSorted(([a], [b]) => (a < b ? -1 : 1));
  }

  /** Replaces a record with one of the same version, in past moments too. */
  #alter(key: string, record: NaiveRecord): void {
    this.state.keys.set(key, record);
    for (const { keys } of this.moments.slice(record.version))
      if (keys.get(key)?.version === record.version) (keys as Map<string, NaiveRecord>).set(key, record);
  }

  /** Records the state after a change. */
  #changed(): void {
    const { version, keys, leases, expiredAtMs } = this.state;
    this.moments[version] = {
      ...{ expiredAtMs, stampMs: this.#stampMs, transaction: version },
      ...{ keys: new Map(keys), leases: structuredClone(leases) },
    };
  }

  #rollBack(before: NaiveState): void {
    this.state = before;
    this.moments.length = Math.min(this.moments.length, before.version + 1);
    for (const [key, record] of before.keys) this.#alter(key, record);
  }

  #flushDue(stampMs: number): void {
    if (this.state.flushAtMs !== 0 && this.state.flushAtMs <= stampMs) this.#flush();
  }

  #flush(): void {
    this.state.flushAtMs = 0;
    this.state.version++;
    this.state.keys.clear();
    this.#changed();
  }

  #remove(key: string): void {
    this.state.version++;
    this.state.keys.delete(key);
    this.#changed();
  }

  #dropDue(key: string, stampMs: number): void {
    const record = this.state.keys.get(key);
    if (record !== undefined && this.#isDue(record, stampMs)) this.#remove(key);
  }

  #isDue({ expiresAtMs, lease }: NaiveRecord, stampMs: number, leases = this.state.leases): boolean {
    const ended = lease !== 0 && (leases.get(lease)?.expiresAtMs ?? 0) <= stampMs;
    return ended || (expiresAtMs !== 0 && expiresAtMs <= stampMs);
  }

  #isAlive(lease: number, stampMs: number): boolean {
    return (this.state.leases.get(lease)?.expiresAtMs ?? 0) > stampMs;
  }

  #isLeaseName(name: bigint, stampMs: number): boolean {
    return [...this.state.leases].some(
      ([id, lease]) => this.#isAlive(id, stampMs) && (lease.name ?? BigInt(id)) === name,
    );
  }

  #execute(op: Op, stampMs: number, atomic: boolean): { failed: boolean; result: OpResult } {
    const { state } = this;
    const ok = (result: OpResult): { failed: boolean; result: OpResult } => ({ failed: false, result });
    switch (op.op) {
      case 'flush':
        if (op.delayMs === undefined) this.#flush();
        else state.flushAtMs = stampMs + op.delayMs;
        return ok({ status: 'ok', version: state.version });
      case 'lease-grant':
        do state.lastLease++;
        while (this.#isLeaseName(BigInt(state.lastLease), stampMs));
        state.leases.set(state.lastLease, { ttlMs: op.ttlMs, expiresAtMs: stampMs + op.ttlMs });
        return ok({ status: 'ok', version: 0, lease: state.lastLease });
      case 'lease-open': {
        if (this.#isLeaseName(op.name, stampMs)) return ok({ status: 'exists', version: 0 });
        const { result, failed } = this.#execute({ op: 'lease-grant', ttlMs: op.ttlMs }, stampMs, atomic);
        const lease = state.leases.get(state.lastLease);
        if (lease !== undefined) lease.name = op.name;
        return { result, failed };
      }
      case 'lease-keep-alive':
      case 'lease-revoke': {
        const lease = state.leases.get(op.lease);
        if (lease === undefined || !this.#isAlive(op.lease, stampMs)) {
          return ok({ status: 'lease-not-found', version: 0 });
        }
        const { version } = state;
        if (op.op === 'lease-revoke') this.#removeLease(op.lease);
        else lease.expiresAtMs = stampMs + lease.ttlMs;
        this.#groupChangesAfter(version);
        return ok({ status: 'ok', version: 0 });
      }
      case 'access':
      case 'transaction':
      case 'redis':
        return ok({ status: 'not-applied', version: 0 });
      default:
        if (!atomic) this.#dropDue(op.key, stampMs);
        return this.#executeOnKey(op, stampMs);
    }
  }

  #expiryOf(ttlMs: number, stampMs: number): number {
    if (ttlMs === 0) return 0;
    return ttlMs < 0 ? Math.max(1, stampMs) : stampMs + ttlMs;
  }

  #executeOnKey(op: KeyOp, stampMs: number): { failed: boolean; result: OpResult } {
    const { state } = this;
    const current = state.keys.get(op.key);
    const fail = (status: OpResult['status'], version = 0): { failed: true; result: OpResult } => ({
      failed: true,
      result: { status, version },
    });
    const store = (
      record: Omit<NaiveRecord, 'version'>,
      carried: Partial<OpResult> = {},
    ): { failed: false; result: OpResult } => {
      const version = ++state.version;
      state.keys.set(op.key, { ...record, version });
      this.#changed();
      return { failed: false, result: { status: 'ok', version, ...carried } };
    };
    const fresh = (
      value: Uint8Array | string,
      ttlMs = 0,
      flags = 0,
      lease = 0,
    ): Omit<NaiveRecord, 'version'> => ({
      value: typeof value === 'string' ? value : Buffer.from(value).toString('latin1'),
      flags,
      expiresAtMs: this.#expiryOf(ttlMs, stampMs),
      lease,
    });
    const withMarks = (record: NaiveRecord, marks: number): NaiveRecord => {
      const { marks: _old, ...rest } = record;
      return marks === 0 ? rest : { ...rest, marks };
    };
    switch (op.op) {
      case 'set':
      case 'cas': {
        if (op.op === 'cas' && current === undefined) return fail('not-found');
        if (op.op === 'cas' && current !== undefined && current.version !== op.version) {
          if (op.orOlder !== true || op.version > current.version)
            return fail('version-mismatch', current.version);
          if ((op.lease ?? 0) !== 0 && !this.#isAlive(op.lease ?? 0, stampMs)) return fail('lease-not-found');
          const { expiresAtMs, marks = 0 } = current;
          const older = { ...fresh(op.value, 0, op.flags, op.lease ?? 0), expiresAtMs };
          return store({ ...older, marks: marks | 1 });
        }
        if (op.op === 'set' && op.when === 'absent' && current !== undefined)
          return fail('exists', current.version);
        if (op.op === 'set' && op.when === 'present' && current === undefined) return fail('not-found');
        const { lease = 0 } = op;
        if (lease !== 0 && !this.#isAlive(lease, stampMs)) return fail('lease-not-found');
        return store(fresh(op.value, op.ttlMs, op.flags, lease));
      }
      case 'delete':
        if (current === undefined) {
          return { failed: op.version !== 0, result: { status: 'not-found', version: 0 } };
        }
        if (op.version !== 0 && op.version !== current.version)
          return fail('version-mismatch', current.version);
        this.#remove(op.key);
        return { failed: false, result: { status: 'deleted', version: state.version } };
      case 'append':
      case 'prepend': {
        const { value } = fresh(op.value);
        if (current === undefined) return op.when === 'present' ? fail('not-found') : store(fresh(value));
        if ((op.version ?? 0) !== 0 && op.version !== current.version) {
          return fail('version-mismatch', current.version);
        }
        return store({
          ...withMarks(current, 0),
          value: op.op === 'append' ? current.value + value : value + current.value,
        });
      }
      case 'increment': {
        if (current === undefined) {
          if (op.initial === null) return fail('not-found');
          const made = fresh(`${op.initial}`, op.ttlMs);
          const { expiresAtMs } = made;
          return store(made, { value: bytes(`${op.initial}`), flags: 0, expiresAtMs });
        }
        if (current.value === '') return fail('not-a-number');
        if ((op.version ?? 0) !== 0 && op.version !== current.version) {
          return fail('version-mismatch', current.version);
        }
        if (!/^\d+ *$/.test(current.value) || BigInt(current.value.trim()) >= 2n ** 64n)
          return fail('not-a-number');
        if (current.value.length > 64) return fail('not-a-number');
        const before = BigInt(current.value.trim());
        const down = before < op.by ? 0n : before - op.by;
        const value = `${op.down ? down : (before + op.by) % 2n ** 64n}`;
        const ttlMs = op.newTtlMs ?? null;
        const expiresAtMs = ttlMs === null ? current.expiresAtMs : this.#expiryOf(ttlMs, stampMs);
        return store(
          { ...withMarks(current, 0), value, expiresAtMs },
          { value: bytes(value), flags: current.flags, expiresAtMs },
        );
      }
      case 'touch': {
        if (current === undefined) return fail('not-found');
        this.#alter(op.key, { ...current, expiresAtMs: fresh('', op.ttlMs).expiresAtMs });
        const { version, value, flags } = current;
        return { failed: false, result: { status: 'ok', version, value: bytes(value), flags } };
      }
      case 'visit': {
        if (current === undefined) {
          if (op.vivifyTtlMs === null) return fail('not-found');
          const made = { ...fresh('', op.vivifyTtlMs), marks: 2 };
          return store(made, { status: 'won', expiresAtMs: made.expiresAtMs, marks: 2 });
        }
        const { marks = 0, version } = current;
        const isDue = current.expiresAtMs !== 0 && current.expiresAtMs - stampMs < (op.recacheMs ?? 0);
        const wins = op.recacheMs !== null && marks < 2 && (marks === 1 || isDue);
        const expiresAtMs = op.ttlMs === null ? current.expiresAtMs : this.#expiryOf(op.ttlMs, stampMs);
        const visited = withMarks({ ...current, expiresAtMs }, marks | (wins ? 2 : 0));
        this.#alter(op.key, visited);
        const seen = { status: wins ? 'won' : 'ok', version, expiresAtMs } as const;
        return {
          failed: false,
          result: visited.marks === undefined ? seen : { ...seen, marks: visited.marks },
        };
      }
      case 'invalidate': {
        if (current === undefined) return fail('not-found');
        if (op.version !== 0 && op.version !== current.version)
          return fail('version-mismatch', current.version);
        const expiresAtMs = op.ttlMs === null ? current.expiresAtMs : this.#expiryOf(op.ttlMs, stampMs);
        return store({ ...current, expiresAtMs, marks: 1 });
      }
      case 'put-hash': {
        const old = bytes(current?.value ?? '');
        return store(fresh(`${fnv1a(old, op.value)}`), { value: old, flags: 0 });
      }
      case 'getset':
        return store(
          fresh(op.value),
          current === undefined ? {} : { value: bytes(current.value), flags: current.flags },
        );
      case 'check':
        if (current === undefined) {
          return op.version === null
            ? { failed: false, result: { status: 'ok', version: 0 } }
            : fail('not-found');
        }
        if (op.version === null) return fail('exists', current.version);
        if (op.version !== current.version) return fail('version-mismatch', current.version);
        return { failed: false, result: { status: 'ok', version: current.version } };
    }
  }
}
