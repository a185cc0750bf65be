import type { Logger } from '../../base/logger.ts';
import type { LogLevel } from './worker-messages.ts';

/** The maximum number of log lines queued for a busy host program. */
const UNREAD_LINES_MAX = 1_000;

type Post = (level: LogLevel, fields: object, message: string) => void;

/** Posts log lines to another thread, and drops them if that thread falls behind. */
export class WorkerLogger implements Logger {
  readonly #post: Post;
  #unread = 0;
  #dropped = 0;

  constructor(post: Post) {
    this.#post = post;
  }

  debug(fields: object, message: string): void {
    this.#log('debug', fields, message);
  }

  info(fields: object, message: string): void {
    this.#log('info', fields, message);
  }

  warn(fields: object, message: string): void {
    this.#log('warn', fields, message);
  }

  error(fields: object, message: string): void {
    this.#log('error', fields, message);
  }

  /** Records that the other thread has read `count` more lines. */
  read(count: number): void {
    this.#unread -= count;
    if (this.#dropped === 0 || this.#unread > UNREAD_LINES_MAX / 2) return;
    const dropped = this.#dropped;
    this.#dropped = 0;
    this.warn({ dropped }, 'log lines were dropped while the program was busy');
  }

  #log(level: LogLevel, fields: object, message: string): void {
    if (this.#unread >= UNREAD_LINES_MAX) {
      this.#dropped++;
      return;
    }
    this.#unread++;
    this.#post(level, fields, message);
  }
}
