import { open, stat, type FileHandle } from 'node:fs/promises';
import { decodeUtf8 } from '../../base/byte-strings.ts';
import type { Clock } from '../../base/clock.ts';
import { messageOf } from '../../common/errors.ts';
import { FailureLog } from '../../common/failure-log.ts';
import type { Logger } from '../../base/logger.ts';
import { PRIVATE_FILE } from '../../base/private-files.ts';
import type { Audit, AuditEntry } from '../service/access/audit.ts';
import type { AuditConfig } from '../config/security.ts';

/** The buffer limit for a slow or full disk, in characters. Further entries are dropped and counted. */
const WAITING_CHARS_MAX = 4 * 1024 * 1024;
const RETRY_MS = 1_000;
const NEWLINE = 0x0a;
/** The limit of entries per second for denied unauthenticated requests, so that they cannot fill the disk. */
const UNAUTHENTICATED_MAX = 100;

/**
 * Appends JSON lines to a file. Batches are written in the background, one at a time, and the server never
 * waits for them. The file is reopened after it has been renamed, for example by logrotate.
 */
export class AuditLog implements Audit {
  readonly #config: AuditConfig;
  readonly #clock: Clock;
  readonly #logger: FailureLog;
  #waiting: string[] = [];
  #waitingChars = 0;
  /** The number of dropped entries not yet reported in the file. */
  #lostNow = 0;
  #lost = 0;
  #unauthenticated = { second: 0, entries: 0 };
  #file: FileHandle | null = null;
  #writing: Promise<void> | null = null;
  #isClosing = false;
  #isClosed = false;
  /** Ends the wait after a failed write. */
  #retryNow: (() => void) | null = null;

  constructor(config: AuditConfig, clock: Clock, logger: Logger) {
    this.#config = config;
    this.#clock = clock;
    this.#logger = FailureLog.of(logger, clock);
  }

  /** The number of entries dropped since the server started. */
  get lost(): number {
    return this.#lost;
  }

  concerns(right: 'read' | 'write', key: string | null): boolean {
    const prefixes = right === 'read' ? this.#config.reads : this.#config.writes;
    return key === null ? prefixes.length > 0 : prefixes.some((prefix) => key.startsWith(prefix));
  }

  record(entry: AuditEntry): void {
    const { atMs, target, ...rest } = entry;
    // Invalid UTF-8 in the target becomes the replacement character.
    const logged = { time: isoTime(atMs), ...rest, target: decodeUtf8(target) };
    const line = `${JSON.stringify(logged)}\n`;
    if (this.#waitingChars + line.length > WAITING_CHARS_MAX || this.#isFlood(entry)) {
      this.#lost++;
      this.#lostNow++;
    } else this.#push(line);
    if (!this.#isClosed) this.#writing ??= this.#write();
  }

  /** Flushes the buffered entries and closes the file. Gives up if the write fails. */
  async close(): Promise<void> {
    this.#isClosing = true;
    this.#retryNow?.();
    while (this.#writing !== null) await this.#writing;
    this.#isClosed = true;
    await this.#closeFile();
  }

  #isFlood({ user, allowed }: AuditEntry): boolean {
    if (user !== '' || allowed) return false;
    const second = Math.floor(this.#clock.monotonicMs() / 1_000);
    if (second !== this.#unauthenticated.second) this.#unauthenticated = { second, entries: 0 };
    return ++this.#unauthenticated.entries > UNAUTHENTICATED_MAX;
  }

  #push(line: string): void {
    this.#waiting.push(line);
    this.#waitingChars += line.length;
  }

  async #write(): Promise<void> {
    // Batch all entries recorded in this event-loop iteration.
    await new Promise<void>((resolve) => this.#clock.nextTurn(resolve));
    let bytes = this.#take();
    let offset = 0;
    while (offset < bytes.length) {
      const isLastAttempt = this.#isClosing;
      try {
        const previous = this.#file;
        const file = await this.#current();
        // After reopening the file, write a partially written line again from its start.
        if (file !== previous) offset = bytes.subarray(0, offset).lastIndexOf(NEWLINE) + 1;
        offset += (await file.write(bytes, offset)).bytesWritten;
        if (offset === bytes.length) [bytes, offset] = [this.#take(), 0];
        this.#logger.succeeded('audit-log');
      } catch (error) {
        this.#logger.failed(
          'audit-log',
          `cannot write the audit log; buffering entries: ${messageOf(error)}`,
        );
        if (isLastAttempt) break;
        if (!this.#isClosing) await this.#waitForRetry();
      }
    }
    this.#writing = null;
  }

  #waitForRetry(): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.#clock.setTimer(RETRY_MS, resolve);
      this.#retryNow = () => {
        timer.cancel();
        resolve();
      };
    });
  }

  #take(): Buffer {
    if (this.#lostNow > 0) {
      this.#push(`${JSON.stringify({ time: isoTime(this.#clock.wallMs()), lost: this.#lostNow })}\n`);
      this.#lostNow = 0;
    }
    const bytes = Buffer.from(this.#waiting.join(''));
    this.#waiting = [];
    this.#waitingChars = 0;
    return bytes;
  }

  /** Returns the file now at the configured path, reopening it if another program has renamed the old one. */
  async #current(): Promise<FileHandle> {
    const { file: path } = this.#config;
    if (this.#file !== null) {
      const [own, named] = await Promise.all([
        this.#file.stat().catch(() => null),
        stat(path).catch(() => null),
      ]);
      if (own !== null && named?.ino === own.ino && named.dev === own.dev) return this.#file;
      await this.#closeFile();
    }
    const isTorn = await endsWithinLine(path);
    const file = await open(path, 'a', PRIVATE_FILE);
    try {
      if (isTorn) await file.write('\n');
    } catch (error) {
      await file.close();
      throw error;
    }
    this.#file = file;
    return file;
  }

  async #closeFile(): Promise<void> {
    const file = this.#file;
    this.#file = null;
    await file?.close().catch((error: unknown) => {
      this.#logger.failed(
        'audit-close',
        `cannot close the audit log, so entries may be lost: ${messageOf(error)}`,
      );
    });
  }
}

/** A full disk or a crash can leave a part of a line, which would corrupt the next entry. */
async function endsWithinLine(path: string): Promise<boolean> {
  let file: FileHandle | null = null;
  try {
    const stats = await stat(path);
    if (!stats.isFile() || stats.size === 0) return false;
    file = await open(path, 'r');
    const { buffer, bytesRead } = await file.read(Buffer.alloc(1), 0, 1, stats.size - 1);
    return bytesRead === 1 && buffer[0] !== NEWLINE;
  } catch (error) {
    // The server needs only write permission on the file, so a denied read is not an error.
    const { code } = error as NodeJS.ErrnoException;
    if (code === 'ENOENT' || code === 'EACCES' || code === 'EPERM') return false;
    throw error;
  } finally {
    await file?.close();
  }
}

// oxlint-disable-next-line no-restricted-globals -- writes a time, and does not read it
const isoTime = (ms: number): string => new Date(ms).toISOString();
