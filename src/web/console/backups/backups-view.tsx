import type { ClusterState } from '../../../api/http/cluster.ts';
import { shellWord } from '../../../base/shell-word.ts';
import { spanText } from '../../ui/figures.ts';
import { Notice } from '../../ui/index.ts';
import { account } from '../api/account.ts';
import { cluster, isHealthy, ownState, problems } from '../api/cluster.ts';
import { Problems } from '../cluster/problems.tsx';
import { Command } from '../shell/command.tsx';
import { Flushes } from './flushes.tsx';

const MINUTE_MS = 60_000;

const moment = new Intl.DateTimeFormat('en-GB', { dateStyle: 'medium', timeStyle: 'long' });

const backupProblems = () => problems.value.filter(({ code }) => code.startsWith('backup-'));

const toneOf = (...codes: readonly string[]): 'warn' | 'good' =>
  problems.value.some(({ code }) => codes.includes(code)) ? 'warn' : 'good';

const ageText = (ms: number): string => (ms < MINUTE_MS ? 'less than a minute' : spanText(ms));

/** The progress of the continuous backup, the age of the last other backup, and the commands that take them. */
export function BackupsView() {
  const state = cluster.value;
  return (
    <div class="admin">
      <h1>Backups</h1>
      {state === null ? <p class="quiet">Loading …</p> : <Records state={state} />}
      <Problems problems={backupProblems()} />
      <Flushes />
      <Restore />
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
        <p>To be able to restore any moment, keep a continuous backup running:</p>
        <Command text="kvraft backup --continuous /var/backups/kvraft" />
        <p class="quiet">
          The cluster records when a backup completes, but cannot check that its file still exists. Test a
          file with <code>kvraft backup verify</code>.
        </p>
      </div>
    </div>
  );
}

/** The commands find a continuous backup by themselves. Only administrators see its location. */
function Restore() {
  const { location } = (account.value?.manages === true && ownState.value?.backupReport?.period) || {};
  return (
    <div class="start-hint">
      <h2>Restore</h2>
      {location !== undefined && (
        <p>
          The continuous backup is in <code>{location}</code>.
        </p>
      )}
      <p>To see what an undo of the last FLUSHDB or FLUSHALL would bring back:</p>
      <Command text="kvraft undo --flush --dry-run" />
      <p>
        To see which keys of a Redis database are missing, compared with{' '}
        {location === undefined ? 'a backup' : 'ten minutes ago'}:
      </p>
      <Command
        text={`kvraft restore ${location === undefined ? 'monday.kvb' : '--to 10m'} --db 0 --dry-run`}
      />
      <p>After the loss of all servers, start them with empty disks, and run:</p>
      <Command text={`kvraft restore ${shellWord(location ?? 'monday.kvb')}`} />
      <p class="quiet">
        For an encrypted backup, add <code>--identity</code> with the file of its key.
      </p>
    </div>
  );
}

/** The records are replicated, but a server can lag, so this takes the newest. Ages use the server's clock, not the browser's. */
function Records({ state: { servers, at } }: { readonly state: ClusterState }) {
  const [newest] = servers.filter(isHealthy).toSorted((a, b) => b.lastApplied - a.lastApplied);
  const {
    lastBackupAt,
    backupLagMs: lagMs = null,
    backupRestorableAt: restorableAt = null,
    backupSchedule,
    backupReport: { period, verification } = {},
  } = newest ?? {};
  // `lastBackupAt` follows a continuous backup that can be restored, so only a schedule then tells of other backups.
  const isRestorable = lagMs !== null && restorableAt !== null;
  const takenAt = (isRestorable ? backupSchedule?.takenAtMs : lastBackupAt) ?? 0;
  if (takenAt === 0 && lagMs === null)
    return (
      <Notice tone="warn">
        <strong>This cluster has no recorded backup.</strong> Replication does not protect against deleted
        keys or the loss of all servers.
      </Notice>
    );
  return (
    <>
      {lagMs !== null && (
        <ContinuousBackup lagMs={lagMs} restorableAt={restorableAt} fromMs={period?.fromMs} />
      )}
      {takenAt !== 0 && (
        <LastBackup
          takenAt={takenAt}
          ageMs={at - takenAt}
          everyMs={backupSchedule?.everyMs}
          isScheduled={isRestorable}
        />
      )}
      <LastVerification passedAt={verification?.passedAtMs ?? null} />
    </>
  );
}

interface ContinuousBackupProps {
  readonly lagMs: number;
  readonly restorableAt: number | null;
  /** Undefined until the backup has reported it. */
  readonly fromMs: number | undefined;
}

/** The cluster knows what the backup has last confirmed, but not whether its process is still running. */
const ContinuousBackup = ({ lagMs, restorableAt, fromMs }: ContinuousBackupProps) =>
  restorableAt === null ? (
    <Notice tone="warn">
      <strong>The continuous backup has no complete snapshot yet.</strong> It started {ageText(lagMs)} ago,
      and nothing can be restored from it so far.
    </Notice>
  ) : (
    <Notice tone={toneOf('backup-lagging')}>
      <strong>The continuous backup is {ageText(lagMs)} behind.</strong> It has confirmed every write up to{' '}
      {moment.format(restorableAt)}.
      {fromMs !== undefined && ` It can restore any moment since ${moment.format(fromMs)}.`}
    </Notice>
  );

const LastVerification = ({ passedAt }: { readonly passedAt: number | null }) =>
  passedAt === null ? (
    <p class="quiet">
      No restore has been verified. <code>kvraft backup --verify-every 7d</code> does that on a schedule.
    </p>
  ) : (
    <Notice tone={toneOf('backup-unverified')}>
      <strong>A restore was last verified on {moment.format(passedAt)}.</strong>
    </Notice>
  );

interface LastBackupProps {
  readonly takenAt: number;
  readonly ageMs: number;
  readonly everyMs: number | undefined;
  readonly isScheduled: boolean;
}

function LastBackup({ takenAt, ageMs, everyMs, isScheduled }: LastBackupProps) {
  if (ageMs < -MINUTE_MS)
    return (
      <Notice tone="warn">
        <strong>The last backup is dated {spanText(-ageMs)} in the future.</strong> Check the clocks of this
        server and of the machine that took the backup.
      </Notice>
    );
  return (
    <Notice tone={toneOf('backup-old', 'backup-overdue')}>
      <strong>
        The last {isScheduled ? 'scheduled ' : ''}backup is {ageText(ageMs)} old.
      </strong>{' '}
      It was taken on {moment.format(takenAt)}.
      {everyMs !== undefined && ` Backups are scheduled every ${spanText(everyMs)}.`}
    </Notice>
  );
}
