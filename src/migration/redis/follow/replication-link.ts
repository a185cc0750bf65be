/**
 * Attaches to Redis as a replica, and stores what it sends in temporary files. Redis drops a replica that reads slowly, so receiving
 * never waits for kvraft.
 *
 * The link acknowledges only offset 0, so WAIT, WAITAOF and FAILOVER do not count it. It detaches while Redis would rely on it or wait
 * for it in other ways (`attachment.ts`).
 */
import { statfsSync } from 'node:fs';
import { pause, retry, type Attempt } from '../../../base/retry.ts';
import { ReplyError } from '../../../api/collections/commands.ts';
import { KvraftError, messageOf } from '../../../common/errors.ts';
import { freeBlockBytes } from '../../../common/free-space.ts';
import { temporaryDirectory, TemporaryDirectoryFull } from '../../../common/own-directories.ts';
import type { Reporter } from '../../../common/reporter.ts';
import { Spool } from '../../spool.ts';
import type { MasterCheck } from '../master-check.ts';
import { IMPORT_CLIENT_NAME, type RedisConnection } from '../redis-connection.ts';
import { readInfo, refuseIfStale } from '../redis-info.ts';
import { RedisSocket, type RedisEndpoint } from '../redis-socket.ts';
import { isTransient } from '../transient.ts';
import { objectionOf, ReplicationForbidden } from './attachment.ts';
import { hasHistory, positionOf, SnapshotNeeded, SourceChanged, type Position } from './checkpoint.ts';
import { receiveSnapshot } from './snapshot-transfer.ts';

const ACK_MS = 250;
/** Redis checks as often whether it can shut down. */
const WATCH_MS = 100;
export const RETRY_MS = 500;
/** The default `repl-timeout` of Redis, which sends a heartbeat only every ten seconds. */
const SILENCE_MS_MIN = 60_000;

/** Sentinel ignores a replica with this port. It would keep any other in its configuration, and wait for it during a failover. */
const INVALID_PORT = '-1';

/** Valkey writes a snapshot for the version of the replica. For an older or unknown one, it fails at a hash field with a TTL. */
const VALKEY_VERSION = '9.0.0';

const freeTemporaryBytes = (): number => freeBlockBytes(statfsSync(temporaryDirectory()));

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
  /** A replica's own connection gets no replies. */
  readonly #control: RedisConnection;
  readonly #master: Pick<MasterCheck, 'mayHaveSentinels'>;
  readonly #signal: AbortSignal;
  readonly #reporter: Reporter;
  readonly #waitingBytesMax: number;
  #socket: RedisSocket | null = null;
  #receiving: Promise<unknown> = Promise.resolve();
  #watching: Promise<void> = Promise.resolve();
  #isClosed = false;

  /** The link stays disconnected while `commands` has more than `waitingBytesMax`. */
  constructor(
    source: RedisConnection,
    master: Pick<MasterCheck, 'mayHaveSentinels'>,
    signal: AbortSignal,
    reporter: Reporter,
    waitingBytesMax = freeTemporaryBytes() / 2,
  ) {
    const { endpoint } = source;
    this.#control = source.clone();
    this.#master = master;
    this.#waitingBytesMax = waitingBytesMax;
    this.#endpoint = { ...endpoint, timeoutMs: Math.max(endpoint.timeoutMs, SILENCE_MS_MIN) };
    this.#signal = signal;
    this.#reporter = reporter;
    signal.addEventListener('abort', this.#close);
  }

  /** Resolves once the snapshot, if any, has arrived. Redis must have the history up to `known`. */
  async open(known: Position | null, resumes: boolean): Promise<{ start: Position; hasSnapshot: boolean }> {
    this.#watching = this.#watch();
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
    await Promise.all([this.#receiving, this.#watching]);
    for (const spool of [this.snapshot, this.commands]) await spool[Symbol.asyncDispose]();
  }

  readonly #close = (): void => {
    this.#isClosed = true;
    this.#socket?.close();
    this.#control.close();
  };

  /** Ends the connection at an objection, which `#attach` then throws for as long as it lasts. */
  async #watch(): Promise<void> {
    while (!this.#isClosed) {
      const socket = this.#socket;
      const objection = await objectionOf(this.#control).catch(() => {
        this.#control.reconnect();
        return null;
      });
      if (objection !== null) {
        if (this.position.offset < (objection.lastOffset ?? 0)) await pause(WATCH_MS);
        socket?.close(objection.error.message);
      }
      await pause(WATCH_MS);
    }
  }

  async #attach(
    known: Position | null,
    resumes: boolean,
  ): Promise<{ bytes: AsyncGenerator<Buffer, never>; hasSnapshot: boolean; start: Position }> {
    this.#signal.throwIfAborted();
    const objection = await objectionOf(this.#control);
    if (objection !== null) throw objection.error;
    const socket = (this.#socket = new RedisSocket(this.#endpoint));
    if (this.#isClosed) socket.close();
    await socket.logIn(IMPORT_CLIENT_NAME);
    const info = await readInfo((_, commands) => socket.ask(commands));
    refuseIfStale(info);
    if (known !== null && !hasHistory(info, known))
      throw new SourceChanged('Redis has restarted or failed over');
    // Without Sentinel, the port stays 0, which clients that look for replicas in INFO can parse.
    if (this.#master.mayHaveSentinels) await socket.ask([['REPLCONF', 'listening-port', INVALID_PORT]]);
    if (info.fields.has('valkey_version')) await socket.ask([['REPLCONF', 'version', VALKEY_VERSION]]);
    const [accepted] = await socket.ask([['REPLCONF', 'capa', 'eof', 'capa', 'psync2']]);
    if (accepted instanceof ReplyError) throw refusalOf(accepted);
    const from = resumes && known !== null ? [known.replicationId, String(known.offset + 1)] : ['?', '-1'];
    const reply = await socket.startStream(['PSYNC', ...from]);
    if (reply instanceof ReplyError) throw refusalOf(reply);
    const [verdict, replicationId = from[0] as string, offset = known?.offset] = (reply as string).split(' ');
    const start = { runId: positionOf(info).runId, replicationId, offset: Number(offset) };
    return { bytes: socket.bytes(), hasSnapshot: verdict !== 'CONTINUE', start };
  }

  /** Reconnects for as long as the stream can continue. */
  async #receive(first: AsyncIterable<Buffer>): Promise<void> {
    const receive = async ({ failures, recovered }: Attempt): Promise<void> => {
      if (this.#isClosed) return;
      const bytes = failures === 0 ? first : await this.#reattach();
      recovered();
      await this.#drain(bytes);
    };
    let breaks = 0;
    await retry(receive, {
      // Only the first break is followed by no wait. A link can attach and fail again at once, as on a full disk.
      delayMs: () => (breaks++ === 0 ? 0 : RETRY_MS),
      faultOf: (error) => {
        this.#socket?.close();
        const mayPass = isTransient(error) || error instanceof TemporaryDirectoryFull;
        return mayPass && !this.#isClosed ? messageOf(error) : null;
      },
      onFault: (fault) => (this.fault = fault),
    });
  }

  async #reattach(): Promise<AsyncIterable<Buffer>> {
    this.#requireCapacity();
    const { bytes, hasSnapshot, start } = await this.#attach(this.position, true);
    if (hasSnapshot) throw new SnapshotNeeded(BACKLOG_LOST);
    this.position = start;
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
