import type { KvraftError } from '../../base/errors.ts';
import type { Gate } from '../../service/access/gate.ts';
import type { Principal } from '../../service/access/principal.ts';
import type { Peer } from '../../service/access/peer.ts';

/**
 * Authenticates the requests of one connection. Each request can carry a token that the client got in
 * exchange for a name and password.
 */
export class EtcdPrincipals {
  readonly #gate: Gate;
  readonly #peer: Peer | undefined;
  /** The principal for requests without a token. A client certificate can still identify it. */
  readonly #silent: Principal;
  /** The last verified token. `version` is the version of the users and roles at that time. */
  #last: { readonly token: string; readonly principal: Principal; readonly version: number } | null = null;

  constructor(gate: Gate, peer: Peer | undefined) {
    this.#gate = gate;
    this.#peer = peer;
    this.#silent = gate.principal(peer, 'etcd');
  }

  /**
   * Calls back with the token's principal, or with an error. The callback is synchronous if no verification is needed.
   */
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
      // Check after `enter`, because a lagging server may not have known that authentication is enabled. If
      // it is disabled, the token is ignored.
      const { isOn, version } = this.#gate.access;
      if (refusal !== null && isOn) return done(refusal);
      const principal = refusal === null ? entering : this.#silent;
      this.#last = { token, principal, version };
      done(principal);
    });
  }
}
