/**
 * Attaches to Redis as a replica, and stores what it sends in temporary files. Redis drops a replica that reads slowly, so receiving
 * never waits for kvraft.
 *
 * The link announces no port, so Sentinel cannot promote it. It acknowledges only offset 0, so WAIT and FAILOVER do not count it.
 */
import { statfsSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { ReplyError } from '../../../api/collections/commands.ts';
import { KvraftError, messageOf } from '../../../common/errors.ts';
import { temporaryDirectory, TemporaryDirectoryFull } from '../../../common/own-directories.ts';
import type { Reporter } from '../../../common/reporter.ts';
import { Spool } from '../../spool.ts';
import { IMPORT_CLIENT_NAME } from '../redis-connection.ts';
import { readInfo, refuseIfStale } from '../redis-info.ts';
import { RedisSocket, type RedisEndpoint } from '../redis-socket.ts';
import { isTransient } from '../transient.ts';
import { positionOf, requireHistory, SnapshotNeeded, type Position } from './checkpoint.ts';
import { receiveSnapshot } from './snapshot-transfer.ts';

const ACK_MS = 250;
export const RETRY_MS = 500;
/** The default `repl-timeout` of Redis, which sends a heartbeat only every ten seconds. */
const SILENCE_MS_MIN = 60_000;

export class ReplicationForbidden extends Error {}

function freeTemporaryBytes(): number {
  const { bavail, bsize } = statfsSync(temporaryDirectory());
  return bavail * bsize;
}

export class ReplicationLink implements AsyncDisposable {
  /** The RDB file, if `open` could not resume. */
  readonly snapshot = new Spool();
  /** The commands after the position that `open` returned. */
  readonly commands = new Spool();
  /** The end of what has been received. */
  position: Position = { runId: '', replicationId: '', offset: 0 };
  /** Why the link is reconnecting, or null. */
  fault: string | null = null;
  /** Why the link has ended, or null. */
  failure: unknown = null;
  readonly #endpoint: RedisEndpoint;
  readonly #signal: AbortSignal;
  readonly #reporter: Reporter;
  readonly #waitingBytesMax: number;
  #socket: RedisSocket | null = null;
  #receiving: Promise<unknown> = Promise.resolve();
  #isClosed = false;

  /** The link stays disconnected while `commands` has more than `waitingBytesMax`. */
  constructor(
    endpoint: RedisEndpoint,
    signal: AbortSignal,
    reporter: Reporter,
    waitingBytesMax = freeTemporaryBytes() / 2,
  ) {
    this.#waitingBytesMax = waitingBytesMax;
    this.#endpoint = { ...endpoint, timeoutMs: Math.max(endpoint.timeoutMs, SILENCE_MS_MIN) };
    this.#signal = signal;
    this.#reporter = reporter;
    signal.addEventListener('abort', this.#close);
  }

  /** Resolves once the snapshot, if any, has arrived. Redis must have the history up to `known`. */
  async open(known: Position | null, resumes: boolean): Promise<{ start: Position; hasSnapshot: boolean }> {
    const { bytes, hasSnapshot, start } = await this.#attach(known, resumes);
    this.position = start;
    if (hasSnapshot) {
      this.#reporter.notice('receiving a snapshot from Redis');
      await this.#store(await receiveSnapshot(bytes, this.snapshot));
    }
    this.#receiving = this.#receive(bytes).catch((error: unknown) => (this.failure = error));
    return { start, hasSnapshot };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#signal.removeEventListener('abort', this.#close);
    this.#close();
    await this.#receiving;
    for (const spool of [this.snapshot, this.commands]) await spool[Symbol.asyncDispose]();
  }

  readonly #close = (): void => {
    this.#isClosed = true;
    this.#socket?.close();
  };

  async #attach(
    known: Position | null,
    resumes: boolean,
  ): Promise<{ bytes: AsyncGenerator<Buffer, never>; hasSnapshot: boolean; start: Position }> {
    this.#signal.throwIfAborted();
    const socket = (this.#socket = new RedisSocket(this.#endpoint));
    await socket.logIn(IMPORT_CLIENT_NAME);
    const info = await readInfo((_, commands) => socket.ask(commands));
    refuseIfStale(info);
    if (known !== null) requireHistory(info, known);
    const [accepted] = await socket.ask([['REPLCONF', 'capa', 'eof', 'capa', 'psync2']]);
    if (accepted instanceof ReplyError) throw refusalOf(accepted);
    const from = resumes && known !== null ? [known.replicationId, String(known.offset + 1)] : ['?', '-1'];
    const reply = await socket.startReplication(['PSYNC', ...from]);
    if (reply instanceof ReplyError) throw refusalOf(reply);
    const [verdict, replicationId = from[0] as string, offset = known?.offset] = (reply as string).split(' ');
    const start = { runId: positionOf(info).runId, replicationId, offset: Number(offset) };
    return { bytes: socket.bytes(), hasSnapshot: verdict !== 'CONTINUE', start };
  }

  /** Reconnects for as long as the stream can continue. */
  async #receive(first: AsyncIterable<Buffer>): Promise<void> {
    for (let bytes: AsyncIterable<Buffer> | null = first; !this.#isClosed; bytes = null) {
      try {
        await this.#drain(bytes ?? (await this.#reattach()));
      } catch (error) {
        this.#socket?.close();
        if (this.#isClosed || !(isTransient(error) || error instanceof TemporaryDirectoryFull)) throw error;
        this.fault = messageOf(error);
        if (bytes === null) await sleep(RETRY_MS);
      }
    }
  }

  async #reattach(): Promise<AsyncIterable<Buffer>> {
    this.#requireCapacity();
    const { bytes, hasSnapshot, start } = await this.#attach(this.position, true);
    if (hasSnapshot) throw new SnapshotNeeded(BACKLOG_LOST);
    this.position = start;
    this.fault = null;
    return bytes;
  }

  /** After a diskless transfer, Redis sends nothing before an acknowledgement. */
  async #drain(bytes: AsyncIterable<Buffer>): Promise<void> {
    const timer = setInterval(() => this.#socket?.post([['REPLCONF', 'ACK', '0']]), ACK_MS);
    try {
      for await (const chunk of bytes) {
        await this.#store(chunk);
        this.#requireCapacity();
      }
    } finally {
      clearInterval(timer);
    }
  }

  #requireCapacity(): void {
    if (this.commands.unreadBytes > this.#waitingBytesMax)
      throw new KvraftError(
        'UNREACHABLE',
        'too many changes are waiting for kvraft in the temporary directory',
      );
  }

  async #store(chunk: Buffer): Promise<void> {
    await this.commands.write(chunk);
    this.position = { ...this.position, offset: this.position.offset + chunk.length };
  }
}

export const BACKLOG_LOST =
  'the replication backlog of Redis no longer has the missed commands (see repl-backlog-size)';

const refusalOf = (reply: ReplyError): Error =>
  isTransient(reply) || reply.message.includes('BGSAVE')
    ? reply
    : new ReplicationForbidden(reply.message.replace(/, with args.*/s, ''));
