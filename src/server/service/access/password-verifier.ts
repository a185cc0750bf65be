import { createHmac, randomBytes } from 'node:crypto';
import type { Clock } from '../../../base/clock.ts';
import { KvraftError } from '../../../common/errors.ts';
import {
  identityOf,
  inputOf,
  type PasswordHash,
  type PasswordHasher,
} from '../../../common/password-hash.ts';

interface Attempt {
  readonly address: string;
  readonly user: string;
  readonly password: string;
  /** The user's password hash, or null if the user does not exist or has no password. */
  readonly hash: PasswordHash | null;
}

type Done = (matches: boolean | KvraftError) => void;

interface Check {
  readonly attempt: Attempt;
  readonly digest: string;
  /** When the first of the identical attempts arrived. */
  readonly sinceMs: number;
  /** One callback per attempt. A client that opens many connections at once sends the same password on each. */
  readonly done: Done[];
}

/** A new password to hash. */
interface Hashing {
  readonly attempt: Pick<Attempt, 'address' | 'password'>;
  readonly salt: Buffer | undefined;
  readonly hashed: (hash: PasswordHash | KvraftError) => void;
}

type Job = Check | Hashing;

/** The consecutive failures for one address and user name, and the time until which the next response is delayed. */
interface Failures {
  count: number;
  untilMs: number;
}

/** A cached verification result, and when it was last used. */
interface Known {
  readonly isCorrect: boolean;
  readonly atMs: number;
}

/** How long a cached result is kept after its last use. */
const REMEMBERED_MS = 5 * 60_000;
const REMEMBERED_MAX = 10_000;
/**
 * The delay after a wrong password, which doubles with each further one. Repeating the same wrong password
 * does not count as a guess: etcd clients try up to three servers within two seconds, and would mistake a
 * late refusal for an outage.
 */
const DELAY_MS = 100;
const DELAY_MS_MAX = 10_000;
const FAILURES_MAX = 10_000;
/** The limit on queued jobs per address. */
const WAITING_MAX = 64;
/** The limit on all queued jobs. Beyond half of this, only an address with an empty queue is admitted. */
const WAITING_TOTAL_MAX = 1_024;
/** The limit on the total length of queued passwords. Passwords of a usual length are exempt. */
const WAITING_CHARS_MAX = 8 * 1024 * 1024;
const USUAL_CHARS_MAX = 1_024;

/** A dummy hash for unknown users, so that rejecting them takes as long as checking a real user. */
const DUMMY_HASH: PasswordHash = {
  salt: Buffer.alloc(16).toString('base64'),
  hash: Buffer.alloc(32).toString('base64'),
  cost: [2 ** 14, 8, 5],
};

/**
 * Checks and hashes passwords one at a time, because each costs as much CPU time as thousands of requests. The queue is bounded, and
 * addresses are served round-robin, so that one client cannot lock out the others. Programs send the same password repeatedly, right or
 * wrong, so results are cached under a digest with a per-process key.
 */
export class PasswordVerifier {
  readonly #clock: Clock;
  readonly #hasher: PasswordHasher;
  readonly #secret = randomBytes(32);
  /** Cached results by digest, least recently used first. */
  readonly #remembered = new Map<string, Known>();
  readonly #failures = new Map<string, Failures>();
  /** Queued jobs by address, in round-robin order. */
  readonly #waiting = new Map<string, Job[]>();
  #waitingCount = 0;
  #waitingChars = 0;
  #current: Job | null = null;

  constructor(clock: Clock, hasher: PasswordHasher) {
    this.#clock = clock;
    this.#hasher = hasher;
  }

  /** Calls back in a later turn, with an error if the queue is full. */
  check(attempt: Attempt, done: Done): void {
    const digest = this.#digest(attempt);
    if (this.#recall(digest) === true) return this.#clock.defer(() => done(true));
    const isSame = (job: Job | null): job is Check =>
      job !== null && 'digest' in job && job.digest === digest && job.attempt.address === attempt.address;
    const same = isSame(this.#current) ? this.#current : this.#waiting.get(attempt.address)?.find(isSame);
    if (same) same.done.push(done);
    else this.#enqueue({ attempt, digest, sinceMs: this.#clock.monotonicMs(), done: [done] }, done);
  }

  /** Calls back in a later turn, with an error if the queue is full. */
  hash(address: string, password: string, hashed: Hashing['hashed'], salt?: Buffer): void {
    this.#enqueue({ attempt: { address, password }, salt, hashed }, hashed);
  }

  #enqueue(job: Job, refuse: (error: KvraftError) => void): void {
    const { address, password } = job.attempt;
    const queue = this.#waiting.get(address) ?? [];
    const isFull =
      queue.length >= WAITING_MAX ||
      this.#waitingCount >= (queue.length === 0 ? WAITING_TOTAL_MAX : WAITING_TOTAL_MAX / 2) ||
      (password.length > USUAL_CHARS_MAX && this.#waitingChars >= WAITING_CHARS_MAX);
    if (isFull)
      return this.#clock.defer(() => refuse(overloaded('too many passwords are waiting to be checked')));
    queue.push(job);
    this.#waiting.set(address, queue);
    this.#waitingCount++;
    this.#waitingChars += password.length;
    this.#next();
  }

  #next(): void {
    const [first] = this.#waiting;
    if (this.#current !== null || first === undefined) return;
    const [address, queue] = first;
    const job = queue.shift();
    this.#waiting.delete(address);
    if (queue.length > 0) this.#waiting.set(address, queue);
    if (job === undefined) return;
    const { password } = job.attempt;
    this.#waitingCount--;
    this.#waitingChars -= password.length;
    if ('hashed' in job) {
      this.#current = job;
      return this.#hasher.hash(
        password,
        (hash) => {
          this.#current = null;
          job.hashed(hash ?? overloaded('the server could not hash the password'));
          this.#next();
        },
        job.salt,
      );
    }
    const known = this.#recall(job.digest);
    if (known !== null) {
      this.#clock.setTimer(known ? 0 : DELAY_MS, () => complete(job, known));
      return this.#next();
    }
    this.#current = job;
    const { hash } = job.attempt;
    this.#hasher.check(inputOf(password, hash), hash ?? DUMMY_HASH, (matches) => {
      this.#current = null;
      if (matches === null) complete(job, overloaded('the server could not check the password'));
      else this.#answer(job, matches && hash !== null);
      this.#next();
    });
  }

  #answer(waiting: Check, isCorrect: boolean): void {
    const { attempt, digest, sinceMs } = waiting;
    const key = JSON.stringify([attempt.address, attempt.user]);
    const failures = this.#failures.get(key) ?? { count: 0, untilMs: 0 };
    this.#failures.delete(key);
    this.#remember(digest, isCorrect);
    if (!isCorrect) {
      const delayMs = DELAY_MS * 2 ** failures.count;
      const untilMs = Math.min(Math.max(sinceMs, failures.untilMs) + delayMs, sinceMs + DELAY_MS_MAX);
      evictIfFull(this.#failures, FAILURES_MAX);
      this.#failures.set(key, { count: failures.count + 1, untilMs });
    }
    // The correct password also waits out earlier delays, or a fast response would reveal it.
    const waitMs =
      (isCorrect ? failures.untilMs : (this.#failures.get(key)?.untilMs ?? 0)) - this.#clock.monotonicMs();
    if (waitMs <= 0) complete(waiting, isCorrect);
    else this.#clock.setTimer(waitMs, () => complete(waiting, isCorrect));
  }

  /** Returns the cached result, or null if there is none. */
  #recall(digest: string): boolean | null {
    const known = this.#remembered.get(digest);
    if (known === undefined || this.#clock.monotonicMs() - known.atMs >= REMEMBERED_MS) return null;
    this.#remember(digest, known.isCorrect);
    return known.isCorrect;
  }

  #remember(digest: string, isCorrect: boolean): void {
    this.#remembered.delete(digest);
    evictIfFull(this.#remembered, REMEMBERED_MAX);
    this.#remembered.set(digest, { isCorrect, atMs: this.#clock.monotonicMs() });
  }

  /** The cache key. It includes the stored hashes, so it changes with the user's passwords. */
  #digest({ user, password, hash }: Attempt): string {
    const text = JSON.stringify([user, inputOf(password, hash), identityOf(hash)]);
    return createHmac('sha256', this.#secret).update(text).digest('base64');
  }
}

function complete({ done }: Check, outcome: boolean | KvraftError): void {
  for (const each of done) each(outcome);
}

const overloaded = (reason: string): KvraftError =>
  new KvraftError('OVERLOADED', `${reason}: try again later, or use a token`, { retryable: true });

/** Evicts the oldest entry if the map is full. */
function evictIfFull<T>(map: Map<string, T>, sizeMax: number): void {
  const [oldest] = map.keys();
  if (map.size >= sizeMax && oldest !== undefined) map.delete(oldest);
}
