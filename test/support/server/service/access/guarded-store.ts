import type { Clock } from '#dist/base/clock.js';
import type { PasswordHash } from '#dist/common/password-hash.js';
import { makeToken } from '#dist/common/token.js';
import type { AccessChange } from '#dist/api/access-change.js';
import { AccessScript } from '../../../state/access/access-script.ts';
import { KvStateMachine } from '#dist/state/machine/machine.js';
import { MemoryStorage } from '#dist/state/values/memory-storage.js';
import type { KvOptions } from '#dist/state/options.js';
import type { Reply } from '#dist/api/replies.js';
import type {
  ProposeOutcome,
  ReadOutcome,
  Replicator,
  StateHolder,
} from '#dist/replication/replica/replicator.js';
import type { StateStorage } from '#dist/storage/store/store.js';
import { TestService } from '../service.ts';
import type { Gate } from '#dist/server/service/access/gate.js';

const inBase64 = (text: string): string => Buffer.from(text).toString('base64');

/** A password hash that takes no time to verify. */
export const passwordHash = (password: string): PasswordHash => ({
  salt: 'c2FsdA==',
  hash: inBase64(password),
  cost: [2, 1, 1],
});

/**
 * An in-memory, single-server store that requires authentication. `ada` (password `secret`) is an
 * administrator. `app` (password `pässword`) can read under `config/` and write under `app/`.
 */
export class GuardedStore implements Replicator<Reply> {
  readonly machine: KvStateMachine;
  readonly service: TestService;
  readonly gate: Gate;
  /** Set by the tests that take a backup. */
  holdState?: StateHolder['holdState'];
  passwordChecks = 0;
  passwordHashes = 0;
  /** The audit log, without timestamps: the user, whether the action was allowed, and the action. */
  readonly audited: string[] = [];
  readonly #clock: Clock;
  readonly #script: AccessScript;
  #stampMs = 1_000;
  #held: (() => void)[] | null = null;

  constructor(
    clock: Clock,
    options: Partial<KvOptions> = {},
    release?: number,
    storage: StateStorage = new MemoryStorage(),
  ) {
    this.machine = new KvStateMachine(storage, options);
    this.#clock = clock;
    this.machine.load();
    this.#script = new AccessScript(this.machine, release);
    this.service = new TestService(clock, this.machine, this, {
      audit: {
        record: ({ user, action, target, allowed, details }) =>
          this.audited.push(
            `${user || 'nobody'} ${allowed ? 'did' : 'may not'} ${action} ${target} ${JSON.stringify(details) ?? ''}`.trimEnd(),
          ),
        concerns: () => true,
      },
      passwords: {
        check: (password, { hash }, done) => {
          this.passwordChecks++;
          clock.defer(() => done(hash === inBase64(password)));
        },
        hash: (password, done) => {
          this.passwordHashes++;
          clock.defer(() => done(passwordHash(password)));
        },
      },
    });
    this.gate = this.service.gate;
    this.change(
      { action: 'set-role', role: 'app', grants: { read: ['config/'], write: ['app/'], manage: [] } },
      { action: 'set-user', user: 'ada', roles: ['admin'], password: passwordHash('secret') },
      { action: 'set-user', user: 'app', roles: ['app'], password: passwordHash('pässword') },
      { action: 'switch', on: true },
    );
  }

  change(...changes: readonly AccessChange[]): void {
    this.#script.change(...changes);
  }

  /** Runs the work that is due, such as counting keys for a quota. */
  catchUp(): void {
    const { machine } = this;
    while ((machine.nextDeadlineMs() ?? Infinity) <= this.#stampMs)
      machine.apply(machine.deadlineCommand(), ++this.#stampMs);
  }

  /** Advances log time without expiring anything. */
  pass(ms: number): void {
    this.#stampMs += ms;
  }

  /** Creates a token for the user. `end` removes it or lets it expire. */
  addToken(user: string, ttlMs = 0): { readonly text: string; readonly end: () => void } {
    const { id: token, hash, text } = makeToken();
    this.change({ action: 'add-token', user, token, hash, ttlMs });
    return {
      text,
      end: () => {
        if (ttlMs === 0) return this.change({ action: 'remove-token', token });
        this.#stampMs += ttlMs;
        this.machine.apply(this.machine.deadlineCommand(), this.#stampMs);
      },
    };
  }

  /** Holds back later proposals until the returned function is called. */
  hold(): () => void {
    const held: (() => void)[] = [];
    this.#held = held;
    return () => {
      this.#held = null;
      for (const apply of held) apply();
    };
  }

  get isAsked(): boolean {
    return (this.#held?.length ?? 0) > 0;
  }

  propose(command: Uint8Array, _deadlineMs: number, done: (outcome: ProposeOutcome<Reply>) => void): void {
    const copy = Uint8Array.from(command);
    const apply = (): void => done({ ok: true, result: this.machine.apply(copy, ++this.#stampMs) });
    if (this.#held === null) this.#clock.defer(apply);
    else this.#held.push(apply);
  }

  readBarrier(_deadlineMs: number, done: (outcome: ReadOutcome) => void): void {
    this.#clock.defer(() => done({ ok: true, stampMs: this.#stampMs }));
  }

  leaderServer(): number {
    return 0;
  }

  get logTimeMs(): number {
    return this.#stampMs;
  }

  readonly logTime = { nowMs: (): number => this.logTimeMs, isCurrent: true };

  /** The value of a key as text, or null if the key does not exist. */
  valueOf(key: string): string | null {
    const record = this.machine.get(key);
    return record === undefined ? null : Buffer.from(record.value).toString('latin1');
  }
}
