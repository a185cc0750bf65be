import type { KvraftError } from '../../../base/errors.ts';
import { capacityError } from '../../../kv/access/access-change.ts';
import { makeLoginToken } from '../../../service/access/login-tokens.ts';
import type { EtcdBackend } from '../etcd-backend.ts';
import { EtcdError } from '../etcd-error.ts';
import type { Principal } from '../../../service/access/principal.ts';

/** The lifetime of a token. A client logs in again when it expires. */
const TOKEN_MS = 60 * 60_000;

type Done = (token: string | KvraftError | EtcdError) => void;

interface Issued {
  readonly id: string;
  readonly text: string;
  readonly passwordHash: string;
  readonly untilMs: number;
  /** The logins that wait for the token to be committed; null once it is. */
  waiting: Done[] | null;
}

/** Issues tokens for passwords. Logins of the same user share a token, because a program can open hundreds of connections. */
export class Logins {
  readonly #backend: EtcdBackend;
  /** The latest token of each user. */
  readonly #issued = new Map<string, Issued>();

  constructor(backend: EtcdBackend) {
    this.#backend = backend;
  }

  /** Calls back with a token for a client that has just provided the password with this hash. */
  tokenFor(principal: Principal, passwordHash: string, callback: Done): void {
    // Run the callback in its own connection's guard, because clients on other connections may share the token's write.
    const done: Done = (token) => principal.guard.run(callback, token);
    const { user } = principal;
    const { clock, service, requestTimeoutMs } = this.#backend;
    const nowMs = clock.monotonicMs();
    const known = this.#issued.get(user);
    if (known?.passwordHash === passwordHash && known.untilMs > nowMs) {
      if (known.waiting !== null) return void known.waiting.push(done);
      if (service.gate.access.ownerOf(known.id) === user) return done(known.text);
    }
    const { text, change } = makeLoginToken(user, passwordHash, TOKEN_MS);
    const waiting = [done];
    const issued: Issued = { id: change.token, text, passwordHash, untilMs: nowMs + TOKEN_MS / 2, waiting };
    this.#issued.set(user, issued);
    const finish: Done = (token) => {
      issued.waiting = null;
      for (const each of waiting) each(token);
    };
    service.write(
      [{ op: 'access', change }],
      // Several logins share this write, so it must not use the first caller's deadline.
      nowMs + requestTimeoutMs,
      (outcome) => {
        if (!outcome.ok) return finish(outcome.error);
        if (outcome.results[0]?.status === 'ok') return finish(text);
        finish(new EtcdError('resourceExhausted', `kvraft: ${capacityError(change).message}`));
      },
      principal,
      { isGranted: true },
    );
  }
}
