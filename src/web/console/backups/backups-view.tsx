import type { ClusterState } from '../../../api/http/cluster.ts';
import { spanText } from '../../ui/figures.ts';
import { Notice } from '../../ui/index.ts';
import { UpgradeNotice } from '../access/access-page.tsx';
import { needsUpgrade } from '../api/access.ts';
import { account } from '../api/account.ts';
import { cluster, problems } from '../api/cluster.ts';
import { Problems } from '../cluster/problems.tsx';
import { Command } from '../shell/command.tsx';

const MINUTE_MS = 60_000;

const moment = new Intl.DateTimeFormat('en-GB', { dateStyle: 'medium', timeStyle: 'long' });

const backupProblems = () => problems.value.filter(({ code }) => code.startsWith('backup-'));

/** The age of the last backup, and the commands that take one. */
export function BackupsView() {
  const state = cluster.value;
  return (
    <div class="admin">
      <h1>Backups</h1>
      <UpgradeNotice what="Records of backups" />
      {state === null ? <p class="quiet">Loading …</p> : !needsUpgrade.value && <LastBackup state={state} />}
      <Problems problems={backupProblems()} />
      <div class="start-hint">
        <h2>Take a backup</h2>
        <p>
          Run this command on the machine that should store the backup.
          {account.value?.asksForUsers === true &&
            ' It needs a user with the backup permission, or an administrator.'}
        </p>
        <Command text="kvraft backup monday.kvb" />
        <p>To take a backup every hour and delete old ones, keep this command running:</p>
        <Command text="kvraft backup --every 1h --keep 48 --keep-days 30 /var/backups/kvraft" />
        <p class="quiet">
          The cluster records when a backup completes, but cannot check that its file still exists. Test a
          file with <code>kvraft backup --verify</code>.
        </p>
      </div>
    </div>
  );
}

/** The time is replicated, but a server can lag, so this takes the newest. The age uses the server's clock, not the browser's. */
function LastBackup({ state: { servers, at } }: { readonly state: ClusterState }) {
  const takenAt = Math.max(0, ...servers.map((server) => (server.up ? (server.lastBackupAt ?? 0) : 0)));
  if (takenAt === 0)
    return (
      <Notice tone="warn">
        <strong>This cluster has no recorded backup.</strong> Replication does not protect against deleted
        keys or the loss of all servers.
      </Notice>
    );
  const ageMs = at - takenAt;
  if (ageMs < -MINUTE_MS)
    return (
      <Notice tone="warn">
        <strong>The last backup is dated {spanText(-ageMs)} in the future.</strong> Check the clocks of this
        server and of the machine that took the backup.
      </Notice>
    );
  return (
    <Notice tone={backupProblems().length > 0 ? 'warn' : 'good'}>
      <strong>The last backup is {ageMs < MINUTE_MS ? 'less than a minute' : spanText(ageMs)} old.</strong> It
      was taken on {moment.format(takenAt)}.
    </Notice>
  );
}
