/** Seeded logs of commands, drawn so that they often reach every limit of the state machine. */
import { createPrng, type Prng } from '#dist/base/prng.js';
import { supports, type Feature } from '#dist/common/releases.js';
import { passwordSetOf } from '#dist/common/password-hash.js';
import type { AccessChange } from '#dist/api/access-change.js';
import { BACKUP_TOPICS } from '#dist/api/backup-notes.js';
import { EVICTION_POLICIES } from '#dist/api/eviction-policies.js';
import { encodeCommand, SERVER, type Command } from '#dist/state/commands.js';
import { EXPIRED } from '#dist/api/fields.js';
import { drawOp, type Draws } from '#dist/verification/generators/op-draws.js';
import { RedisCommands } from '#dist/verification/generators/redis-commands.js';
import { table } from '#dist/api/operations.js';
import type { BatchCommand, Op } from '#dist/api/ops.js';
import type { KvOptions } from '#dist/state/options.js';
import type { RedisRequest } from '#dist/api/redis/request.js';
import { comparedBy, oneKey, relations } from '#dist/api/transaction.js';
import type { Comparison, KeyRange, TransactionRequest, TransactionStep } from '#dist/api/transaction.js';
import type { Twins } from './twins.ts';

const KEYS = ['a', 'a/1', 'a/2', 'a/3', 'b/1', 'b/2', 'c'];
const PREFIXES = ['', 'a', 'a/', 'b/'];
const TOKENS = ['first', 'second'];
const EPOCH_MS = 1_800_000_000_000;

/** Limits that a few small values reach. */
export function drawOptions(prng: Prng): Partial<KvOptions> {
  return {
    valueBytesMax: 100,
    longValueBytes: 70,
    rewrittenBytesMax: prng.chance(0.7) ? 80 + prng.below(300) : 1e6,
    sessionReplyBytesMax: prng.chance(0.7) ? 20 + prng.below(200) : 1e6,
    sessionTtlMs: 1e9,
    leasesMax: 4,
    expiredKeysMax: 1 + prng.below(3),
    purgedRecordsMax: 1 + prng.below(3),
    // A reply counts 256 bytes, 32 for each operation, and its values.
    ...(prng.chance(0.5) && {
      pooledReplyBytesMax: [400, 500],
      replyPoolBytes: [4_000, 400, 400],
      replySparedMs: 20,
    }),
  };
}

export class RandomLog {
  readonly #prng: Prng;
  readonly #twins: Twins;
  readonly #draws: Draws;
  readonly #redis: RedisCommands;
  #stampMs = 0;
  #session = 0;
  #number = 0;
  #lastLease = 0;
  #lastBatch: Uint8Array | null = null;

  constructor(seed: number, twins: Twins) {
    const prng = createPrng(seed);
    this.#prng = prng;
    this.#twins = twins;
    this.#redis = new RedisCommands(prng, { memberBytes: prng.below(90), hasShortTtls: seed % 3 === 0 });
    this.#draws = {
      key: () => this.#pick(KEYS),
      value: () => this.#value(),
      change: () => this.#change(),
      redis: () => this.#redisRequest(),
      clientName: () => (prng.chance(0.1) ? 'mailer' : ''),
      transaction: () => (prng.chance(0.02) ? null : this.#transaction(2)),
      flags: () => prng.below(3),
      ttl: () => this.#pick([0, 0, 0, EXPIRED, 1 + prng.below(60)]),
      duration: () => 1 + prng.below(200),
      version: () => this.#version(),
      lease: () => this.#lease(),
      number: () => BigInt(1 + prng.below(4)),
    };
    const reply = twins.apply(encodeCommand({ command: 'register' }), 0);
    if (reply.status === 'registered') this.#session = reply.session;
  }

  /** Applies one entry. */
  advance(): void {
    const prng = this.#prng;
    const twins = this.#twins;
    this.#stampMs += this.#pick([0, 0, 1, 5, 20]);
    if (prng.chance(0.03)) twins.save();
    if (prng.chance(0.02)) twins.restart();
    const count = 1 + prng.below(3);
    for (let i = 0; i < count; i++) {
      const reply = twins.apply(this.#command(), this.#stampMs, i === 0);
      if (reply.status === 'ok')
        for (const { lease } of reply.results) this.#lastLease = lease ?? this.#lastLease;
    }
  }

  #command(): Uint8Array {
    const prng = this.#prng;
    if (prng.chance(0.04)) return encodeCommand(this.#maintenanceCommand());
    if (prng.chance(0.06)) return encodeCommand(this.#serverCommand());
    if (prng.chance(0.03)) return encodeCommand(this.#diskLimitCommand());
    if (prng.chance(0.07)) return this.#twins.machine.deadlineCommand(this.#stampMs);
    if (prng.chance(0.01)) return encodeCommand({ command: 'compact', version: this.#version() });
    if (prng.chance(0.05) && this.#lastBatch !== null) return this.#lastBatch;
    const bytes = Buffer.from(encodeCommand(this.#batch(), this.#twins.machine.release));
    // Corrupt one byte, usually in the operations, to produce malformed commands, transactions and access changes.
    if (prng.chance(0.05) && bytes.length > 16) bytes[16 + prng.below(bytes.length - 16)] = prng.below(256);
    this.#lastBatch = bytes;
    return bytes;
  }

  #maintenanceCommand(): Command {
    const prng = this.#prng;
    const { version, access } = this.#twins.machine;
    const managing = access.version > 0 ? { access: access.version } : {};
    const epochMsMin = EPOCH_MS + prng.below(100);
    const epochMsMax = this.#pick([null, epochMsMin, epochMsMin + 30]);
    const clock = { command: 'clock', epochMsMin, epochMsMax, isAfterDowntime: prng.chance(0.5) } as const;
    // A hold would stop all batches, so it ends before the next command.
    if (this.#has('replacingRestores') && prng.chance(0.1)) {
      const preparation = {
        command: 'restore-prepare',
        attempt: 1 + prng.below(50),
        after: 0,
        note: '',
        ...managing,
      } as const;
      this.#twins.apply(encodeCommand({ ...preparation, step: 'hold' }), this.#stampMs);
      return { ...preparation, step: 'release' };
    }
    return this.#pick<Command>([
      clock,
      clock,
      { command: 'expire', isNearlyFull: prng.chance(0.5) },
      { command: 'expire', oldestRedis: prng.below(version + 2) },
      { command: 'compact', version: version + 1, ...managing },
      { command: 'note-backup', takenAtMs: epochMsMin, everyMs: 1_000, ...managing },
      { command: 'note-archive', index: prng.below(3), timeMs: epochMsMin, ...managing },
    ]);
  }

  #clusterChange(): AccessChange {
    const type = this.#pick(['NOSPACE', 'CORRUPT']);
    return this.#pick<AccessChange>([
      { action: 'set-alarm', type, member: 1, on: this.#prng.chance(0.2) },
      { action: 'set-settings', settings: { redisWorkMsBase: this.#pick([10, null]) } },
      {
        action: 'set-role',
        role: 'jobs',
        grants: { read: [], write: [], manage: [], backup: true, deny: ['keys'] },
      },
    ]);
  }

  #serverCommand(): Command {
    const prng = this.#prng;
    const { machine } = this.#twins;
    const managing = machine.access.version > 0 ? { access: machine.access.version } : {};
    const victims = KEYS.filter((key) => key === 'a/1' || prng.chance(0.5)).map(
      (key) => [key, machine.stored(key)?.version ?? 1] as const,
    );
    const epochMs = EPOCH_MS - prng.below(3) * 1_000;
    const note = {
      topic: this.#pick(BACKUP_TOPICS),
      number: prng.below(3),
      text: this.#pick(['', 'a text']),
    };
    return this.#pick<Command>([
      { command: 'expire', victims },
      { command: 'clock', epochMsMin: epochMs, epochMsMax: epochMs, isAfterDowntime: prng.chance(0.5) },
      { command: 'note-memory', server: prng.below(2), bytes: this.#pick([0, 2 ** 24, 2 ** 28]) },
      { command: 'note-token-use', tokens: [this.#pick(TOKENS)] },
      { command: 'note-backups', ...note, ...managing },
      { command: 'keep-alive', session: this.#session, lowest: this.#number + prng.below(2) },
      { ...this.#batch(), isServer: true },
    ]);
  }

  #evictionOrTokenChange(): AccessChange {
    const evict = this.#pick(EVICTION_POLICIES);
    const token = { token: this.#pick(TOKENS), hash: 'aGFzaA==', ttlMs: 0, label: 'mailer' };
    return this.#pick<AccessChange>([
      { action: 'set-quota', prefix: this.#pick(PREFIXES), keys: 1 + this.#prng.below(3), evict },
      { action: 'set-quota', prefix: this.#pick(PREFIXES), bytes: this.#prng.below(300), evict },
      { action: 'add-token', user: 'ann', ...token },
      { action: 'set-settings', settings: { valueBytesMax: this.#pick([1, null]), redisIdleMsMax: 1_000 } },
    ]);
  }

  #diskLimitCommand(): Command {
    const bytes = this.#pick([0, 1 + this.#prng.below(300)]);
    return this.#pick<Command>([
      { command: 'expire', changeBytesMax: bytes },
      { command: 'expire', diskLimit: bytes },
    ]);
  }

  #rulesOrHistoryChange(): AccessChange {
    const prng = this.#prng;
    const rules = ['~a*', '%R~*', '&news', '+@all', '-keys'].filter(() => prng.chance(0.5));
    const password = passwordSetOf('c2FsdA==', this.#pick(['any', [], ['aGFzaA==', 'b3RoZXI=']] as const));
    const grants = { read: [], write: [], manage: [], allow: ['slowlog'], rules };
    return this.#pick<AccessChange>([
      { action: 'set-quota', prefix: this.#pick(PREFIXES), history: prng.chance(0.3) },
      { action: 'set-user', user: 'ann', password, rules, isOff: prng.chance(0.3) },
      { action: 'set-role', role: 'jobs', grants: { ...grants, rename: [['keys', 'list']] } },
      { action: 'set-settings', settings: { redisDatabases: this.#pick([1, 100, null]), legacyClients: 1 } },
    ]);
  }

  #batch(): BatchCommand {
    const prng = this.#prng;
    const { machine } = this.#twins;
    const atomic = prng.chance(0.35);
    const ops = this.#repeat(6, () => this.#op(atomic));
    const lock = this.#pick(KEYS);
    const version = machine.access.version - (prng.chance(0.02) ? 1 : 0);
    const number = ++this.#number;
    return {
      ...{ command: 'batch', session: this.#session, number, lowest: number, atomic, ops },
      ...(prng.chance(0.05) && { fence: { lock, token: machine.stored(lock)?.version ?? 1 } }),
      ...(version > 0 && { access: { user: SERVER, version } }),
    };
  }

  #op(isAtomic: boolean): Op {
    const prng = this.#prng;
    // Most random operations fail, so mix in plain writes, which keep the store filled and let atomic batches succeed.
    if (prng.chance(0.35)) {
      const [key, value] = [this.#pick(KEYS), this.#value()];
      if (prng.chance(0.4)) return { op: 'append', key, value: value.subarray(0, 5), when: 'always' };
      return { op: 'set', key, value, flags: 0, ttlMs: this.#pick([0, 0, 30]), when: 'always' };
    }
    const rows = table.filter((row) => row.hasKey || !isAtomic);
    const large = rows.filter(({ name }) => name === 'transaction' || name === 'redis');
    const row = this.#pick(large.length > 0 && prng.chance(0.3 * large.length) ? large : rows);
    return row.name === 'flush' && prng.chance(0.8) ? this.#op(isAtomic) : drawOp(prng, row, this.#draws);
  }

  #redisRequest(): RedisRequest {
    const redis = this.#redis;
    const origin = { user: '', epochMs: EPOCH_MS, isLeader: true };
    const database = this.#prng.chance(0.1) ? 16 : 0;
    const request = { database, resp: this.#pick([2, 3]), origin };
    if (this.#prng.chance(0.85)) return { ...request, commands: [redis.next()] };
    return { ...request, commands: [...redis.growth().slice(0, 20), redis.next()], watched: [] };
  }

  #change(): AccessChange | null {
    const prng = this.#prng;
    if (prng.chance(0.25)) return this.#clusterChange();
    if (prng.chance(0.3)) return this.#evictionOrTokenChange();
    if (prng.chance(0.3)) return this.#rulesOrHistoryChange();
    const prefix = this.#pick(PREFIXES);
    return this.#pick<AccessChange | null>([
      { action: 'set-quota', prefix, keys: 1 + prng.below(5) },
      { action: 'set-quota', prefix, bytes: prng.below(300) },
      { action: 'remove-quota', prefix },
      {
        action: 'remove-quota',
        prefix,
        ...(this.#has('conditionalQuotas') && { ifLimits: { keys: 1 + prng.below(5) } }),
      },
      { action: 'set-user', user: 'ann', roles: [] },
      null,
    ]);
  }

  #transaction(depth: number): TransactionRequest {
    const steps = (): TransactionStep[] => this.#repeat(4, () => this.#step(depth));
    return { conditions: this.#repeat(2, () => this.#comparison()), ifHeld: steps(), otherwise: steps() };
  }

  #comparison(): Comparison {
    const by = this.#pick(comparedBy);
    const operand = by === 'value' ? this.#value() : this.#pick([0, 1, this.#version(), this.#lease()]);
    return { range: this.#range(), by, relation: this.#pick(relations), operand };
  }

  #step(depth: number): TransactionStep {
    const prng = this.#prng;
    const withPrevious = prng.chance(0.5);
    if (depth > 0 && prng.chance(0.15))
      return { step: 'transaction', transaction: this.#transaction(depth - 1) };
    if (prng.chance(0.15)) return { step: 'delete', range: this.#range(), withPrevious };
    if (prng.chance(0.55)) {
      const value = prng.chance(0.1) ? null : this.#value();
      const lease = this.#pick([0, 0, 0, 0, 0, 0, null, this.#lease()]);
      return { step: 'put', key: this.#pick(KEYS), value, lease, withPrevious };
    }
    const bound = (): number => (prng.chance(0.1) ? this.#version() : 0);
    return {
      step: 'get',
      selection: {
        ...{ range: this.#range(), limit: prng.below(3), isDescending: prng.chance(0.3) },
        ...{ modifiedMin: bound(), modifiedMax: bound(), createdMin: bound(), createdMax: bound() },
        sortedBy: this.#pick(['key', 'key', ...comparedBy]),
        what: this.#pick(['all', 'keys', 'count']),
      },
    };
  }

  #range(): KeyRange {
    if (this.#prng.chance(0.5)) return oneKey(this.#pick(KEYS));
    return { start: this.#pick(PREFIXES), end: this.#pick([null, ...KEYS]) };
  }

  #value(): Buffer {
    const prng = this.#prng;
    if (prng.chance(0.35)) return Buffer.from(String(prng.below(100)));
    return Buffer.alloc(prng.below(103), 0x61 + prng.below(26));
  }

  #has(feature: Feature): boolean {
    return supports(this.#twins.machine.release, feature);
  }

  #version(): number {
    return this.#twins.machine.stored(this.#pick(KEYS))?.version ?? 0;
  }

  #lease(): number {
    return Math.max(0, this.#lastLease - this.#prng.below(2));
  }

  #pick<const T>(choices: readonly T[]): T {
    return choices[this.#prng.below(choices.length)] as T;
  }

  #repeat<T>(countMax: number, draw: () => T): T[] {
    return Array.from({ length: this.#prng.below(countMax + 1) }, draw);
  }
}
