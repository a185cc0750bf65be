/** While authentication is off, a server refuses other machines that have no credentials (docs/adr/0090-protected-mode.md). */
import { isLocalAddress } from '../../../base/loopback.ts';
import { PROTECTED_MODE_PREFIX } from '../../../common/errors.ts';
import type { Peer } from './peer.ts';

/** The remedy for a server with a configuration file. */
const CREATE_USERS =
  'Run "kvraft user add <name> --role admin", and then "KVRAFT_USER=<name> kvraft auth on"';
const TURN_OFF = 'restart it with KVRAFT_PROTECTED_MODE=false';

/** Both remedies are sentences without their period. The text is ASCII on one line, so that every protocol can carry it. */
export const protectedModeText = (setPassword = CREATE_USERS, turnOff = TURN_OFF): string =>
  `${PROTECTED_MODE_PREFIX} and has no password, so it accepts only clients on localhost. ` +
  `${setPassword}, or on a trusted network, ${turnOff}.`;

/** Whether a connection passes without a login. `mode` is absent if it is off. */
export const passesProtectedMode = (mode: ProtectedMode | null | undefined, peer: Peer): boolean =>
  !mode || peer.isOwner === true || peer.certificate !== null || isLocalAddress(peer.address);

export interface ProtectedMode {
  /** From `protectedModeText`. */
  readonly refusal: string;
  /** Whether a token proves that its client has the cluster secret. */
  readonly provesSecret: (token: string) => boolean;
}
