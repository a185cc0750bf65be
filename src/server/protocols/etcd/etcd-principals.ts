import { asClientName } from '../../../common/client-name.ts';
import type { KvraftError } from '../../../common/errors.ts';
import type { Gate } from '../../service/access/gate.ts';
import type { Principal } from '../../service/access/principal.ts';
import type { Peer } from '../../service/access/peer.ts';

/** A gRPC library appends its own name and version to the user agent that the application has set. */
const LIBRARY_AGENT = /(?:^| )(?:grpc-[\w+-]+|tonic)\/.*/s;

/**
 * Authenticates the requests of one connection. Each request can carry a token that the client got in
 * exchange for a name and password.
 */
export class EtcdPrincipals {
  readonly #gate: Gate;
  readonly #peer: Peer | undefined;
  /** The principal for requests without a token. A client certificate can still identify it. */
  #silent: Principal;
  #userAgent: string | undefined;
  /** The last verified token. `version` is the version of the users and roles at that time. */
  #last: { readonly token: string; readonly principal: Principal; readonly version: number } | null = null;

  constructor(gate: Gate, peer: Peer | undefined) {
    this.#gate = gate;
    this.#peer = peer;
    this.#silent = gate.principal(peer, 'etcd');
  }

  /** The principal of the last token, or else the one for requests without a token. */
  get current(): Principal {
    return this.#last?.principal ?? this.#silent;
  }

  /** Names the client of later requests after its user agent, which can change if the connection comes from a proxy. */
  setUserAgent(userAgent: string | undefined): void {
    if (userAgent === this.#userAgent) return;
    this.#userAgent = userAgent;
    const name = asClientName(userAgent?.replace(LIBRARY_AGENT, '') ?? '');
    if (name === this.#silent.clientName) return;
    // Calls in progress keep their principals, and with them their names.
    this.#silent = this.#gate.principal(this.#peer, 'etcd');
    this.#silent.clientName = name;
    this.#last = null;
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
    const { version, isOn: needsLogin } = this.#gate.access;
    if (needsLogin && this.#gate.ignores(this.#silent, { token })) return done(this.#silent);
    if (this.#last?.token === token && (this.#last.version === version || this.#last.principal.userId !== 0))
      return done(this.#last.principal);
    const silent = this.#silent;
    const entering = this.#gate.principal(this.#peer, 'etcd');
    entering.clientName = silent.clientName;
    this.#gate.enter(entering, { token }, deadlineMs, (refusal) => {
      // Check after `enter`, because a lagging server may not have known that authentication is enabled. If
      // it is disabled, the token is ignored.
      const { isOn, version } = this.#gate.access;
      if (refusal !== null && isOn) return done(refusal);
      const principal = refusal === null ? entering : silent;
      if (silent === this.#silent) this.#last = { token, principal, version };
      done(principal);
    });
  }
}
