import { createHmac, randomBytes } from 'node:crypto';
import type { Clock } from '../../base/clock.ts';
import { KvraftError } from '../../base/errors.ts';
import type { checkPassword, PasswordHash } from '../../base/password-hash.ts';

interface Attempt {
  readonly address: string;
  readonly user: string;
  readonly password: string;
  /** What the password of this user is; null: there is no such user, or he has none. */
  readonly hash: PasswordHash | null;
}

type Done = (matches: boolean | KvraftError) => void;

interface Waiting {
  readonly attempt: Attempt;
  readonly digest: string;
  /** When the first of them came. */
  readonly sinceMs: number;
  /** Connections that a client opens at once all bring the same. */
  readonly done: Done[];
}

/** Of one address and name: how often in a row it was wrong, and until when the next one waits. */
interface Failures {
  count: number;
  untilMs: number;
}

/** How a password was found to be, and when it was last shown. */
interface Known {
  readonly isRight: boolean;
  readonly atMs: number;
}

/** How long it is remembered after that. */
const REMEMBERED_MS = 5 * 60_000;
const REMEMBERED_MAX = 10_000;
/**
 * A wrong password is answered after this time, and each other one after twice as long as the one before. One that comes again is no guess:
 * clients of etcd ask up to three servers in two seconds, and would take a late refusal for an outage.
 */
const DELAY_MS = 100;
const DELAY_MS_MAX = 10_000;
const FAILURES_MAX = 10_000;
/** Of one address. */
const WAITING_MAX = 64;

/** In the place of a user who is not there: to find that out takes as long as for one who is. */
const NOBODY: PasswordHash = {
  salt: Buffer.alloc(16).toString('base64'),
  hash: Buffer.alloc(32).toString('base64'),
  cost: [2 ** 14, 8, 5],
};

/**
 * Checks passwords, one at a time: each takes as much of the processor as thousands of requests, and a thread that the disk needs,
 * too. Addresses take turns, so that nobody who tries passwords keeps others out. What was found is remembered for a while, as a
 * digest under a key that this process has made for itself: programs bring the same password again and again, also a wrong one.
 */
export class PasswordVerifier {
  readonly #clock: Clock;
  readonly #checkPassword: typeof checkPassword;
  readonly #secret = randomBytes(32);
  /** When each was last shown, that of longest ago first. */
  readonly #remembered = new Map<string, Known>();
  readonly #failures = new Map<string, Failures>();
  /** By address, in the order of their turns. */
  readonly #waiting = new Map<string, Waiting[]>();
  /** What is being checked. */
  #current: Waiting | null = null;

  constructor(clock: Clock, check: typeof checkPassword) {
    this.#clock = clock;
    this.#checkPassword = check;
  }

  /** Calls back in a later turn, with an error where too many wait. */
  check(attempt: Attempt, done: Done): void {
    const digest = this.#digest(attempt);
    if (this.#recall(digest) === true) return this.#clock.defer(() => done(true));
    const queue = this.#waiting.get(attempt.address) ?? [];
    const isSame = (other: Waiting | null): boolean =>
      other?.digest === digest && other.attempt.address === attempt.address;
    const same = isSame(this.#current) ? this.#current : queue.find(isSame);
    if (same) return void same.done.push(done);
    if (queue.length >= WAITING_MAX) {
      const message = `${WAITING_MAX} passwords from ${attempt.address} wait to be checked: try again later, or use a token`;
      return this.#clock.defer(() => done(new KvraftError('OVERLOADED', message, { retryable: true })));
    }
    queue.push({ attempt, digest, sinceMs: this.#clock.monotonicMs(), done: [done] });
    this.#waiting.set(attempt.address, queue);
    this.#next();
  }

  #next(): void {
    const [first] = this.#waiting;
    if (this.#current !== null || first === undefined) return;
    const [address, queue] = first;
    const waiting = queue.shift();
    this.#waiting.delete(address);
    if (queue.length > 0) this.#waiting.set(address, queue);
    if (waiting === undefined) return;
    const known = this.#recall(waiting.digest);
    if (known !== null) {
      this.#clock.setTimer(known ? 0 : DELAY_MS, () => tell(waiting, known));
      return this.#next();
    }
    this.#current = waiting;
    const { password, hash } = waiting.attempt;
    this.#checkPassword(password, hash ?? NOBODY, (matches) => {
      this.#current = null;
      this.#answer(waiting, matches && hash !== null);
      this.#next();
    });
  }

  #answer(waiting: Waiting, isRight: boolean): void {
    const { attempt, digest, sinceMs } = waiting;
    const key = JSON.stringify([attempt.address, attempt.user]);
    const failures = this.#failures.get(key) ?? { count: 0, untilMs: 0 };
    this.#failures.delete(key);
    this.#remember(digest, isRight);
    if (!isRight) {
      const delayMs = DELAY_MS * 2 ** failures.count;
      const untilMs = Math.min(Math.max(sinceMs, failures.untilMs) + delayMs, sinceMs + DELAY_MS_MAX);
      makeRoom(this.#failures, FAILURES_MAX);
      this.#failures.set(key, { count: failures.count + 1, untilMs });
    }
    // Also the right one waits for those before it: else its answer would tell it at once.
    const waitMs =
      (isRight ? failures.untilMs : (this.#failures.get(key)?.untilMs ?? 0)) - this.#clock.monotonicMs();
    if (waitMs <= 0) tell(waiting, isRight);
    else this.#clock.setTimer(waitMs, () => tell(waiting, isRight));
  }

  /** Whether it was right when it was last shown; null: nobody knows. */
  #recall(digest: string): boolean | null {
    const known = this.#remembered.get(digest);
    if (known === undefined || this.#clock.monotonicMs() - known.atMs >= REMEMBERED_MS) return null;
    this.#remember(digest, known.isRight);
    return known.isRight;
  }

  #remember(digest: string, isRight: boolean): void {
    this.#remembered.delete(digest);
    makeRoom(this.#remembered, REMEMBERED_MAX);
    this.#remembered.set(digest, { isRight, atMs: this.#clock.monotonicMs() });
  }

  /** Another one once the password is changed. */
  #digest({ user, password, hash }: Attempt): string {
    const text = JSON.stringify([user, password.normalize('NFC'), hash?.hash]);
    return createHmac('sha256', this.#secret).update(text).digest('base64');
  }
}

function tell({ done }: Waiting, isRight: boolean): void {
  for (const each of done) each(isRight);
}

/** Forgets what was put there first. */
function makeRoom<T>(map: Map<string, T>, sizeMax: number): void {
  const [oldest] = map.keys();
  if (map.size >= sizeMax && oldest !== undefined) map.delete(oldest);
}
