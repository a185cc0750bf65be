/** Rules about clocks, credentials and upgrades. */
import { ageText } from '../../base/age-text.ts';
import { versionFor } from '../../common/releases.ts';
import { certificateFault } from '../../common/tls/tls-faults.ts';
import { CLOCK_SKEW_MS_MAX } from '../status/clock-check.ts';
import { describeLogins } from '../service/access/failed-logins.ts';
import { absenceOf } from '../status/status.ts';
import {
  groupBy,
  membersOf,
  perCluster,
  perServer,
  type Facts,
  type Finding,
  type MemberRow,
  type Rule,
} from './facts.ts';

/** A certificate is reported in the last tenth of its lifetime, so that a short-lived one can be renewed unnoticed. */
const CERTIFICATE_LAST_PART = 1 / 10;
const CERTIFICATE_WARNING_MS_MAX = 30 * 86_400_000;

export const clockSkew = perServer(({ clockSkewMs }) => {
  const skewMs = clockSkewMs ?? 0;
  if (Math.abs(skewMs) <= CLOCK_SKEW_MS_MAX) return null;
  const skew = `${(Math.abs(skewMs) / 1_000).toFixed(1)} s ${skewMs > 0 ? 'ahead of' : 'behind'}`;
  return {
    severity: 'warning',
    summary: `has a clock that is ${skew} the cluster's clock`,
    nextStep: 'synchronize it, for example with NTP',
  };
});

/** Whether a member returned no status because the caller found its certificate expired. */
export const hasExpiredCertificate = (row: MemberRow<object>): boolean =>
  !row.up && row.reason?.includes(certificateFault('CERT_HAS_EXPIRED')) === true;

export const connectionRefused: Rule = (facts) =>
  membersOf(facts).flatMap(({ row, servers }) => {
    if (row.up || row.refused !== true || hasExpiredCertificate(row)) return [];
    return {
      severity: facts.running.length === 0 ? 'critical' : 'warning',
      servers,
      summary: absenceOf(servers.length > 0 ? 'server' : 'monitor', row),
      nextStep: 'compare its certificate and cluster secret with those that this command uses',
    };
  });

export const loginsFailing: Rule = ({ running }) =>
  running.flatMap(({ id, failedLogins = [] }) =>
    failedLogins.map((logins) => ({
      severity: 'warning',
      servers: [id],
      summary: `server ${id} has refused ${describeLogins(logins)}`,
      nextStep: 'give that client a valid password or token, or block it; this message stays for two minutes',
    })),
  );

const RENEWALS = {
  cert: 'renew it and replace the file; after `kvraft init --secure`, run `kvraft cert renew`',
  ca: 'after `kvraft init --secure`, run `kvraft cert rotate-ca`; otherwise see docs/tls.md',
};

const ROTATIONS = {
  secret: ['cluster secret', 'once all servers are running', 'secret rotate'],
  ca: ['CA', 'once all clients trust the new one', 'cert rotate-ca --finish'],
} as const;

export const rotationUnfinished: Rule = ({ running, command }) =>
  [...new Set(running.flatMap(({ rotations = [] }) => rotations))].map((rotation) => {
    const [what, when, words] = ROTATIONS[rotation];
    return {
      severity: 'notice',
      servers: [],
      summary: `the servers still trust an old ${what} beside the new one`,
      nextStep: `${when}, run ${command(words)}`,
    };
  });

export const certificateExpiring: Rule = (facts) =>
  membersOf(facts).flatMap(({ name, servers, row }): Finding[] => {
    if (hasExpiredCertificate(row)) {
      const summary = `the certificate of ${name} has expired, or that of its CA`;
      return [{ severity: 'critical', servers, summary, nextStep: RENEWALS.cert }];
    }
    return ((row.up && row.tls?.certificates) || []).flatMap(({ file, validFromMs, validToMs }) => {
      const leftMs = validToMs - facts.nowMs;
      if (leftMs > Math.min(CERTIFICATE_WARNING_MS_MAX, CERTIFICATE_LAST_PART * (validToMs - validFromMs)))
        return [];
      const when = leftMs > 0 ? `expires in ${ageText(leftMs)}` : `expired ${ageText(-leftMs)} ago`;
      return {
        severity: leftMs > 0 ? 'warning' : 'critical',
        servers,
        summary: `the ${file === 'ca' ? 'CA ' : ''}certificate of ${name} ${when}`,
        nextStep: RENEWALS[file],
      };
    });
  });

const TLS_STEPS = {
  allow:
    'to enable TLS, set tls.mode to "prefer"; to disable it, remove "tls" once no client connects with TLS',
  prefer:
    'to enable TLS, remove tls.mode once no client connects in plaintext; to disable it, set tls.mode to "allow"',
  unfinished: 'do not take the next step until all members respond and have the same mode',
};

const namesOf = (members: readonly { readonly name: string }[]): string =>
  members.map(({ name }) => name).join(', ');

/** Reports a cluster that is switching TLS on or off. */
export const tlsOptional = perCluster((_, facts) => {
  const modes = groupBy(membersOf(facts), ({ row }) => [row.up ? (row.tls?.mode ?? 'off') : 'unknown']);
  const mode = (['allow', 'prefer'] as const).find((each) => modes.some(([found]) => found === each));
  if (mode === undefined) return null;
  const text = modes.map(([each, members]) => `${each} on ${namesOf(members)}`).join('; ');
  return {
    severity: 'warning',
    summary: `TLS is not required; tls.mode is ${modes.length === 1 ? `${mode} on all members` : text}`,
    nextStep: TLS_STEPS[modes.length === 1 ? mode : 'unfinished'],
  };
});

/** Lists the members by the version that they run, if they run more than one. Members of release 1 report none. */
function mixedVersions(facts: Facts): string {
  const versions = groupBy(membersOf(facts), ({ row }) => (row.up ? [row.program ?? versionFor(1)] : []));
  return versions.length < 2
    ? ''
    : versions.map(([version, members]) => `${version} on ${namesOf(members)}`).join('; ');
}

export const upgradeUnfinished = perCluster((_, facts) => {
  const { upgrade = '', migrating = false } = facts.leader ?? {};
  const versions = mixedVersions(facts);
  const finish = facts.command('upgrade --finish');
  if (versions !== '')
    return {
      severity: 'notice',
      summary: `the members run different versions of kvraft: ${versions}`,
      nextStep: `upgrade the others one at a time, then run ${finish}`,
    };
  if (upgrade !== '')
    return {
      severity: 'notice',
      summary: `the upgrade is waiting for ${upgrade}`,
      nextStep: `once all servers run the new version and you no longer need a rollback, run ${finish}`,
    };
  if (!migrating) return null;
  return {
    severity: 'notice',
    summary: 'records are still being migrated to the format of the new cluster version',
    nextStep: 'wait: the migration runs in the background, and resumes after a restart',
  };
});
