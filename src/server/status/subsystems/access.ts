/** Authentication, the audit log, and the keys of a secure cluster. */
import type { Rotation } from '../../security/key-store.ts';
import { describeLogins, type FailedLogin } from '../../service/access/failed-logins.ts';
import { perServer } from '../facts.ts';
import { all, type Fields, type Metrics, type Problems } from '../subsystem.ts';
import type { TlsFields } from './tls.ts';

export interface AccessFields {
  /** Why the server refuses clients until authentication is enabled, or empty. */
  readonly closed: string;
  /** Present if the server refuses to disable authentication. */
  readonly keepsAuthentication?: true;
  /** The clients that keep failing to log in. */
  readonly failedLogins: readonly FailedLogin[];
  /** Present in a secure Raft cluster: whether this server's files may found a cluster that is open at once. */
  readonly isFirstStart?: boolean;
  /** Present in a secure Raft cluster while the server trusts an old and a new secret or CA. */
  readonly rotations?: readonly Rotation[];
}

export const fields: Fields<AccessFields> = {
  closed: { read: ({ opening }) => opening.awaitedUsers, othersSee: all },
  keepsAuthentication: { read: ({ opening }) => opening.whyAuthenticationStays !== '' || undefined },
  failedLogins: { read: ({ service }) => service.gate.refusals.logins.repeated, othersSee: () => [] },
  isFirstStart: {
    read: ({ opening }) => (opening.isSecureCluster ? opening.isFirstStart : undefined),
    othersSee: all,
  },
  rotations: {
    read: ({ opening, keys }) =>
      opening.isSecureCluster && keys.rotations.length > 0 ? keys.rotations : undefined,
    othersSee: all,
  },
};

export const metrics: Metrics = (to, { audit }) => {
  if (audit === null) return;
  const help = 'Number of audit log entries that were dropped.';
  to.counter('kvraft_audit_entries_lost_total', help, audit.lost);
};

export type SecureFields = AccessFields & TlsFields;

/** Whether the server is one from `kvraft init --secure`, which joins by itself when it is empty. */
export const isOfSecureCluster = ({ isFirstStart, tls }: SecureFields): boolean =>
  isFirstStart !== undefined && tls !== undefined;

const ROTATIONS = {
  secret: ['cluster secret', 'once all servers are running', 'secret rotate'],
  ca: ['CA', 'once all clients trust the new one', 'cert rotate-ca --finish'],
} as const;

/** Why `kvraft redis-server` is closed until it has loaded its data and applied its configuration. */
export const LOADING = 'the server is loading its data';

export const problems = {
  'server-closed': {
    severity: 'critical',
    rank: 160,
    meaning: 'A server refuses all clients until its users exist. A warning on a follower.',
    find: perServer(({ id, closed, waiting, lastApplied }, { leader }) => {
      if (closed === '' || leader === undefined) return null;
      // A new or rebuilt server gets the users with the rest of the state.
      if (leader.closed === '' && (waiting !== '' || lastApplied === 0)) return null;
      return {
        severity: id === leader.id ? 'critical' : 'warning',
        summary: `refuses all clients: ${closed}`,
        nextStep:
          closed === LOADING
            ? 'wait until it logs "Ready to accept connections"; if its disk is full, add some space'
            : "the leader's log says why it cannot create the users: correct their file or secret",
      };
    }),
  },
  'logins-failing': {
    severity: 'warning',
    rank: 400,
    meaning: 'A client has failed to log in five times.',
    find: ({ running }) =>
      running.flatMap(({ id, failedLogins }) =>
        failedLogins.map((logins) => ({
          servers: [id],
          summary: `server ${id} has refused ${describeLogins(logins)}`,
          nextStep:
            'give that client a valid password or token, or block it; this message stays for two minutes',
        })),
      ),
  },
  'rotation-unfinished': {
    severity: 'notice',
    rank: 530,
    meaning: 'The servers still trust an old cluster secret or CA beside the new one.',
    find: ({ running, command }) =>
      [...new Set(running.flatMap(({ rotations = [] }) => rotations))].map((rotation) => {
        const [what, when, words] = ROTATIONS[rotation];
        return {
          servers: [],
          summary: `the servers still trust an old ${what} beside the new one`,
          nextStep: `${when}, run ${command(words)}`,
        };
      }),
  },
} satisfies Problems<AccessFields>;
