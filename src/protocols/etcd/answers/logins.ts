import { KvraftError } from '../../../base/errors.ts';
import { makeToken } from '../../../base/token.ts';
import { insider } from '../../../service/access/caller.ts';
import type { EtcdBackend } from '../etcd-backend.ts';

/** A client whose token has ended logs in again by itself. */
const TOKEN_MS = 60 * 60_000;

interface Given {
  readonly id: string;
  readonly text: string;
  readonly untilMs: number;
}

/**
 * Gives tokens for passwords. All who log in as the same user here get the same one for a while: a program opens hundreds of connections, and
 * each logs in.
 */
export class Logins {
  readonly #backend: EtcdBackend;
  /** By user. */
  readonly #given = new Map<string, Given>();

  constructor(backend: EtcdBackend) {
    this.#backend = backend;
  }

  /** Of somebody who has just shown his password. */
  tokenFor(user: string, deadlineMs: number, done: (token: string | KvraftError) => void): void {
    const { clock, machine, service } = this.#backend;
    const nowMs = clock.monotonicMs();
    const known = this.#given.get(user);
    if (known !== undefined && known.untilMs > nowMs && machine.access.ownerOf(known.id) === user)
      return done(known.text);
    const { id, hash, text } = makeToken();
    const change = { action: 'add-token', user, token: id, hash, ttlMs: TOKEN_MS, isLogin: true } as const;
    const op = { op: 'access', change } as const;
    service.write(
      [op],
      deadlineMs,
      (outcome) => {
        if (!outcome.ok) return done(outcome.error);
        if (outcome.results[0]?.status !== 'ok')
          return done(new KvraftError('OVERLOADED', `user ${JSON.stringify(user)} has too many tokens`));
        this.#given.set(user, { id, text, untilMs: nowMs + TOKEN_MS / 2 });
        done(text);
      },
      insider,
    );
  }
}
