/** Certificates, and the mode of TLS. */
import { ageText } from '../../../base/age-text.ts';
import { certificateFault } from '../../../common/tls/tls-faults.ts';
import type { Tls } from '../../../common/tls/tls.ts';
import type { PrometheusText } from '../../metrics/prometheus-text.ts';
import { groupBy, membersOf, namesOf, perCluster, type Finding } from '../facts.ts';
import { absenceOf, isOutdatedMember, type MemberRow, type TlsStatus } from '../member-status.ts';
import type { Fields, Metrics, Problems } from '../subsystem.ts';
import type { LegacyFields } from './legacy.ts';

export interface TlsFields {
  /** Absent without TLS. */
  readonly tls?: TlsStatus;
}

export const fields: Fields<TlsFields> = {
  tls: {
    read({ tls, listeners, config }) {
      if (tls === null) return undefined;
      // An adopted cluster lists its legacy clients instead.
      const clients = config.legacyAccess === null ? listeners.tlsUsage?.report() : undefined;
      return { mode: tls.mode, certificates: tls.validities, ...(clients && { clients }) };
    },
    // Only administrators see the addresses of clients.
    othersSee: ({ mode, certificates }) => ({ mode, certificates }),
  },
};

export const metrics: Metrics = (to, { tls, listeners: { tlsUsage } }) => {
  if (tls === null) return;
  addCertificate(to, tls);
  to.gauges('kvraft_tls_mode', 'The tls.mode of this server, as a label.', 'mode', [[tls.mode, 1]]);
  if (tlsUsage === null) return;
  const kinds = Object.entries(tlsUsage.report());
  to.gauges(
    'kvraft_tls_mode_connections',
    'Number of open client connections while both TLS and plaintext are accepted.',
    'transport',
    kinds.map(([transport, { open }]) => [transport, open]),
  );
  to.counters(
    'kvraft_tls_mode_accepted_total',
    'Number of client connections accepted while both TLS and plaintext are accepted.',
    kinds.map(([transport, { total }]) => [{ transport }, total]),
  );
};

function addCertificate(to: PrometheusText, { expiresAtMs, validities }: Tls): void {
  if (expiresAtMs === null) return;
  const name = 'kvraft_certificate_expiry_timestamp_seconds';
  to.seconds(name, 'Unix time at which the certificate of this server expires.', expiresAtMs);
  const issuer = validities.find(({ file }) => file === 'ca');
  if (issuer === undefined) return;
  const help = 'Unix time at which the certificate of the CA that has issued it expires.';
  to.seconds('kvraft_ca_expiry_timestamp_seconds', help, issuer.validToMs);
}

/** A certificate is reported in the last tenth of its lifetime, so that a short-lived one can be renewed unnoticed. */
const CERTIFICATE_LAST_PART = 1 / 10;
const CERTIFICATE_WARNING_MS_MAX = 30 * 86_400_000;

/** Whether a member returned no status because the caller found its certificate expired. */
export const hasExpiredCertificate = (row: MemberRow<object>): boolean =>
  !row.up && row.reason?.includes(certificateFault('CERT_HAS_EXPIRED')) === true;

const RENEWALS = {
  cert: 'renew it and replace the file; after `kvraft init --secure`, run `kvraft cert renew`',
  ca: 'after `kvraft init --secure`, run `kvraft cert rotate-ca`; otherwise see docs/security.md#your-own-ca',
};

const TLS_STEPS = {
  allow:
    'to enable TLS, set tls.mode to "prefer"; to disable it, remove "tls" once no client connects with TLS',
  prefer:
    'to enable TLS, remove tls.mode once no client connects in plaintext; to disable it, set tls.mode to "allow"',
  adopted: 'install the bundles of the other servers; once all are running, they require TLS by themselves',
  unfinished: 'do not take the next step until all members respond and have the same mode',
};

export const problems = {
  'certificate-expiring': {
    severity: 'warning',
    rank: 10,
    meaning:
      'A certificate has under a tenth of its lifetime left, and at most 30 days. Critical once it has expired.',
    find: (facts) =>
      membersOf(facts).flatMap(({ name, servers, row }): Finding[] => {
        if (hasExpiredCertificate(row)) {
          const summary = `the certificate of ${name} has expired, or that of its CA`;
          return [{ severity: 'critical', servers, summary, nextStep: RENEWALS.cert }];
        }
        return ((row.up && row.tls?.certificates) || []).flatMap(({ file, validFromMs, validToMs }) => {
          const leftMs = validToMs - facts.nowMs;
          if (
            leftMs > Math.min(CERTIFICATE_WARNING_MS_MAX, CERTIFICATE_LAST_PART * (validToMs - validFromMs))
          )
            return [];
          const when = leftMs > 0 ? `expires in ${ageText(leftMs)}` : `expired ${ageText(-leftMs)} ago`;
          return {
            severity: leftMs > 0 ? 'warning' : 'critical',
            servers,
            summary: `the ${file === 'ca' ? 'CA ' : ''}certificate of ${name} ${when}`,
            nextStep: RENEWALS[file],
          };
        });
      }),
  },
  'connection-refused': {
    severity: 'warning',
    rank: 20,
    meaning:
      'A member refuses the certificate or cluster secret of the caller. Critical if no server responds.',
    find: (facts) =>
      membersOf(facts).flatMap(({ row, servers }) => {
        if (row.up || row.refused !== true || hasExpiredCertificate(row) || isOutdatedMember(row)) return [];
        return {
          severity: facts.running.length === 0 ? 'critical' : 'warning',
          servers,
          summary: absenceOf(servers.length > 0 ? 'server' : 'monitor', row),
          nextStep: 'compare its certificate and cluster secret with those that this command uses',
        };
      }),
  },
  /** Reports a cluster that is switching TLS on or off. */
  'tls-optional': {
    severity: 'warning',
    rank: 490,
    meaning: 'A member accepts plaintext, because TLS is being switched on or off.',
    find: perCluster((_, facts) => {
      const modes = groupBy(membersOf(facts), ({ row }) => [row.up ? (row.tls?.mode ?? 'off') : 'unknown']);
      const mode = (['allow', 'prefer'] as const).find((each) => modes.some(([found]) => found === each));
      if (mode === undefined) return null;
      const isAdopted = facts.running.some(({ legacy }) => legacy !== undefined);
      const text = modes.map(([each, members]) => `${each} on ${namesOf(members)}`).join('; ');
      return {
        summary: `TLS is not required; tls.mode is ${modes.length === 1 ? `${mode} on all members` : text}`,
        nextStep: TLS_STEPS[isAdopted ? 'adopted' : modes.length === 1 ? mode : 'unfinished'],
      };
    }),
  },
} satisfies Problems<TlsFields & LegacyFields>;
