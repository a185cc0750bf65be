/**
 * All possible databases of a state machine in a temporary directory. They are under a live import, so that their keys do not expire, as
 * in a Redis that is loading its append-only file.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import {
  databaseNumbers,
  DATABASES_MAX,
  parseAnswer,
  ReplyError,
  type RedisReply,
  type Send,
} from '../../api/collections/commands.ts';
import type { Op } from '../../api/ops.ts';
import { IMPORT } from '../../api/redis/import.ts';
import type { KeyPart } from '../../api/redis/rdb/items.ts';
import type { OpResult, Reply } from '../../api/replies.ts';
import { SETTINGS, type SettingChanges } from '../../api/settings.ts';
import { TemporaryState } from '../../backup/archive/temporary-state.ts';
import { assert } from '../../base/assert.ts';
import { textOf } from '../../base/byte-strings.ts';
import { limits } from '../../common/limits.ts';
import { programVersion } from '../../common/program-version.ts';
import { RELEASE } from '../../common/releases.ts';
import { decodeBlock } from '../../state/backup/backup-block.ts';
import { StateBackup } from '../../state/backup/backup.ts';
import { encodeCommand } from '../../state/commands.ts';
import { savedParts } from '../rdb/saved-parts.ts';

const TOKEN = 'replay';

/** The replay waits for the disk once this much is only in memory. */
const DIRTY_BYTES_MAX = 16 * 1024 * 1024;

/** Redis has already run these commands, so they get all the resources that they need. The history is of no use. */
const REPLAY_SETTINGS: SettingChanges = {
  redisDatabases: DATABASES_MAX,
  redisWorkMsBase: SETTINGS.redisWorkMsBase.max,
  redisWorkMsMax: SETTINGS.redisWorkMsMax.max,
  redisChangesBytesMax: SETTINGS.redisChangesBytesMax.max,
  redisReplyBytesMax: SETTINGS.redisReplyBytesMax.max,
  historyMsMax: SETTINGS.historyMsMax.min,
  historyBytesMax: SETTINGS.historyBytesMax.min,
};

export class TemporaryRedis implements AsyncDisposable {
  readonly #state: TemporaryState;
  readonly #startMs = performance.now();
  #session = 0;
  #requests = 0;

  private constructor(signal: AbortSignal) {
    this.#state = new TemporaryState('the append-only file', signal);
  }

  static async open(signal: AbortSignal): Promise<TemporaryRedis> {
    const redis = new TemporaryRedis(signal);
    await redis.#begin().catch(async (error: unknown) => {
      await redis[Symbol.asyncDispose]();
      throw error;
    });
    return redis;
  }

  /** Includes the expired keys. */
  get keyCount(): number {
    return this.#state.machine.redisDatabasesToVisit.reduce(
      (sum, database) => sum + (this.#state.machine.redisKeyCount(database) ?? 0),
      0,
    );
  }

  /** Rejects with a `ReplyError`, and changes nothing, if any command fails. Replies other than integers become `OK`. */
  readonly write: Send = async (database, commands) =>
    (await this.read(database, [[IMPORT.apply, TOKEN], ...commands])).slice(1);

  readonly read: Send = async (database, commands) => {
    await this.#maintain();
    const { status, value } = this.#run({
      op: 'redis',
      request: { database, resp: 2, commands, watched: [] },
    });
    const replies = value === undefined ? new ReplyError(`ERR ${status}`) : parseAnswer(textOf(value));
    if (replies instanceof ReplyError) throw replies;
    return replies as readonly RedisReply[];
  };

  /** Yields all keys, except those that had expired when the databases were opened. */
  async *parts(): AsyncGenerator<KeyPart[], void> {
    const state = this.#state;
    await state.checkpoint();
    const backup = new StateBackup(state.store.holdState(), 1);
    async function* blocks() {
      for (let block; (block = backup.next(limits.snapshotChunkBytes)) !== null; state.check()) {
        yield { entries: decodeBlock(block) ?? [] };
        await nextTurn();
      }
    }
    try {
      const head = { id: '', clusterId: '', takenAt: '', program: programVersion, ...backup.facts };
      yield* savedParts({ head, blocks });
    } finally {
      backup.close();
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#state[Symbol.asyncDispose]();
  }

  async #begin(): Promise<void> {
    const { machine } = this.#state;
    machine.load();
    machine.upgrade(RELEASE, 0);
    const epochMs = Date.now() - this.#stampMs;
    this.#apply(
      encodeCommand({ command: 'clock', epochMsMin: epochMs, epochMsMax: epochMs, isAfterDowntime: false }),
    );
    const reply = this.#apply(encodeCommand({ command: 'register' }));
    assert(reply.status === 'registered', 'an empty state has capacity for a session');
    this.#session = reply.session;
    const { status } = this.#run({
      op: 'access',
      change: { action: 'set-settings', settings: REPLAY_SETTINGS },
    });
    assert(status === 'ok', 'the settings are within their bounds');
    await this.read(0, [[IMPORT.begin, TOKEN, ...databaseNumbers(DATABASES_MAX).map(String)]]);
  }

  get #stampMs(): number {
    return Math.floor(performance.now() - this.#startMs);
  }

  /** Does what a server does between requests: frees deleted data, and waits for the disk. */
  async #maintain(): Promise<void> {
    const state = this.#state;
    if (state.store.dirtyBytes > DIRTY_BYTES_MAX) await state.checkpoint();
    state.check();
    if ((state.machine.nextDeadlineMs() ?? Infinity) <= this.#stampMs)
      this.#apply(state.machine.deadlineCommand(this.#stampMs));
  }

  #run(op: Op): OpResult {
    const number = ++this.#requests;
    const reply = this.#apply(
      encodeCommand({
        command: 'batch',
        session: this.#session,
        number,
        lowest: number,
        atomic: false,
        ops: [op],
      }),
    );
    assert(reply.status === 'ok', 'the only session stays open');
    return reply.results[0] as OpResult;
  }

  #apply(command: Uint8Array): Reply {
    const { store, machine, index } = this.#state;
    const position = { index: index + 1, term: 1, stampMs: this.#stampMs };
    store.setLogDurable(position.index);
    const reply = machine.apply(command, position.stampMs, true, position.index);
    store.advance(position);
    return reply;
  }
}
