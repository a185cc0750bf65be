import type { ConnectionUsage } from '../server/listeners/tls-usage.ts';
import type { StatusRow, TlsStatus } from '../server/status.ts';

type Row = StatusRow<{ readonly id: number; readonly tls?: TlsStatus }>;

const nextSteps = {
  allow:
    'to enable TLS, set tls.mode to "prefer"; to disable it, remove "tls" once no client connects with TLS',
  prefer:
    'to enable TLS, remove tls.mode once no client connects in plaintext; to disable it, set tls.mode to "allow"',
  unfinished: 'do not take the next step until all members respond and have the same mode',
};

/** The lines of `kvraft status` about a cluster that is switching TLS on or off. Empty for any other cluster. */
export function formatTlsChange(servers: readonly Row[], monitors: readonly Row[]): string[] {
  const members = new Map<string, string[]>();
  for (const [kind, rows] of Object.entries({ server: servers, monitor: monitors })) {
    for (const row of rows) {
      const mode = row.up ? (row.tls?.mode ?? 'off') : 'unknown';
      members.set(mode, [...(members.get(mode) ?? []), `${kind} ${row.id}`]);
    }
  }
  const mode = (['allow', 'prefer'] as const).find((each) => members.has(each));
  if (mode === undefined) return [];
  const modes = [...members].map(([each, names]) => `${each} on ${names.join(', ')}`);
  return [
    `warning: TLS is not required; tls.mode is ${members.size === 1 ? `${mode} on all members` : modes.join('; ')}`,
    ...servers.flatMap((row) => {
      const clients = row.up ? row.tls?.clients : undefined;
      if (clients === undefined) return [];
      return `  clients of server ${row.id}: plaintext ${usageText(clients.plaintext)}; TLS ${usageText(clients.tls)}`;
    }),
    `  ${nextSteps[members.size === 1 ? mode : 'unfinished']}`,
  ];
}

function usageText({ open, last }: ConnectionUsage): string {
  if (last === null) return 'none since the start';
  const from = last.address === '' ? '' : ` from ${last.address}`;
  return `${open} open, last connected ${Math.floor(last.agoMs / 1_000)} s ago${from}`;
}
