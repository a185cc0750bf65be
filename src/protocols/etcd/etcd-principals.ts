import type { KvraftError } from '../../base/errors.ts';
import type { Gate } from '../../service/access/gate.ts';
import type { Principal } from '../../service/access/principal.ts';
import type { Peer } from '../../service/access/peer.ts';

/** Who sends the requests of one connection: each may carry a token, which its client has got for a name and a password. */
export class EtcdPrincipals {
  readonly #gate: Gate;
  readonly #peer: Peer | undefined;
  /** Who says nothing; perhaps his certificate does. */
  readonly #silent: Principal;
  /** `version`: of users and roles when it was found out. */
  #last: { readonly token: string; readonly principal: Principal; readonly version: number } | null = null;

  constructor(gate: Gate, peer: Peer | undefined) {
    this.#gate = gate;
    this.#peer = peer;
    this.#silent = gate.principal(peer, 'etcd');
  }

  /** Calls back with who sends this token, or why it does not count; at once where nobody has to be asked. */
  identify(
    token: string | undefined,
    deadlineMs: number,
    done: (principal: Principal | KvraftError) => void,
  ): void {
    if (token === undefined || token === '') return done(this.#silent);
    const { version } = this.#gate.access;
    if (this.#last?.token === token && (this.#last.version === version || this.#last.principal.userId !== 0))
      return done(this.#last.principal);
    const entering = this.#gate.principal(this.#peer, 'etcd');
    this.#gate.enter(entering, { token }, deadlineMs, (refusal) => {
      // This server may only not know yet that users are asked for. Where they are not, the token makes no difference.
      const { isOn, version } = this.#gate.access;
      if (refusal !== null && isOn) return done(refusal);
      const principal = refusal === null ? entering : this.#silent;
      this.#last = { token, principal, version };
      done(principal);
    });
  }
}
