import { randomBytes, timingSafeEqual } from 'node:crypto';
import { Worker } from 'node:worker_threads';
import type { Clock } from '../../base/clock.ts';
import type { Logger } from '../../base/logger.ts';
import { FailureLog } from '../../common/failure-log.ts';
import { messageOf } from '../../common/errors.ts';
import {
  COST,
  HASH_BYTES,
  SALT_BYTES,
  scryptOptions,
  type PasswordHash,
  type PasswordHasher,
} from '../../common/password-hash.ts';

/** The thread's program. It replies with an empty key to parameters that scrypt rejects. */
const PROGRAM = `
  const { parentPort } = process.getBuiltinModule('node:worker_threads');
  const { scryptSync } = process.getBuiltinModule('node:crypto');
  parentPort.on('message', (args) => {
    let key = new Uint8Array(0);
    try {
      key = scryptSync(...args);
    } catch {}
    parentPort.postMessage(key);
  });`;

/**
 * The maximum of the scrypt cost N * r * p, about 13 times the default. Users can store their own hash, and a
 * costlier one would block all other logins, so such a hash matches no password.
 */
const WORK_MAX = 2 ** 23;

/** Receives the derived key, or null if the thread failed. */
type Derived = (key: Uint8Array | null) => void;

/**
 * Runs scrypt on a dedicated thread, which starts on demand. The asynchronous `scrypt` of Node.js would use the libuv thread pool, which
 * also syncs the log. `PasswordVerifier` bounds the queue.
 */
export class PasswordThread implements PasswordHasher {
  readonly #clock: Clock;
  readonly #failures: FailureLog;
  #worker: Worker | null = null;
  #isStopped = false;
  /** The callbacks of the jobs in flight, oldest first. */
  readonly #pending: Derived[] = [];

  constructor(clock: Clock, logger: Logger) {
    this.#failures = FailureLog.of(logger, clock);
    this.#clock = clock;
  }

  hash(
    password: string,
    done: (hash: PasswordHash | null) => void,
    salt: Buffer = randomBytes(SALT_BYTES),
  ): void {
    this.#derive(password, salt, COST, (key) =>
      done(
        key?.length !== HASH_BYTES
          ? null
          : { salt: salt.toString('base64'), hash: Buffer.from(key).toString('base64'), cost: COST },
      ),
    );
  }

  check(
    password: string,
    { salt, hash, cost, others = [] }: PasswordHash,
    done: (matches: boolean | null) => void,
  ): void {
    const [n, r, p] = cost;
    // Node.js replaces a zero with its default.
    if ((n || 2 ** 14) * (r || 8) * (p || 1) > WORK_MAX) return this.#clock.defer(() => done(false));
    const wanted = [hash, ...others].map((each) => Buffer.from(each, 'base64'));
    this.#derive(password, Buffer.from(salt, 'base64'), cost, (key) =>
      done(
        key &&
          key.length === HASH_BYTES &&
          wanted.some((each) => each.length === HASH_BYTES && timingSafeEqual(each, key)),
      ),
    );
  }

  /** Stops the thread. Jobs in flight never call back. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#pending.length = 0;
    await this.#worker?.terminate();
  }

  #derive(password: string, salt: Uint8Array, cost: PasswordHash['cost'], done: Derived): void {
    if (this.#isStopped) return;
    try {
      this.#worker ??= this.#start();
    } catch (error) {
      // The system is out of threads or memory; the next job tries again.
      this.#failures.failed('password-thread', `cannot start the password thread: ${messageOf(error)}`);
      return this.#clock.defer(() => done(null));
    }
    this.#pending.push(done);
    // The copy keeps the rest of a pooled buffer out of the message.
    this.#worker.postMessage([
      password.normalize('NFC'),
      Uint8Array.from(salt),
      HASH_BYTES,
      scryptOptions(cost),
    ]);
  }

  #start(): Worker {
    const worker = new Worker(PROGRAM, { eval: true, execArgv: [], name: 'kvraft-passwords' });
    worker.on('message', (key: Uint8Array) => {
      this.#failures.succeeded('password-thread');
      this.#pending.shift()?.(key);
    });
    worker.on('error', (error) => {
      this.#failures.failed('password-thread', `the password thread exited: ${messageOf(error)}`);
      this.#worker = null;
      for (const done of this.#pending.splice(0)) done(null);
    });
    return worker;
  }
}
