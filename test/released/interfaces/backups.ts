import { commands, interrupt, run, runForJson } from './commands.ts';
import type { Interface } from './interface.ts';
import { machine } from './machine.ts';
import { openOwnCluster, via, type Step } from './steps.ts';

/** The public key in the examples of age's manual. */
const RECIPIENT = 'age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p';
const COUNTS = ['dryRun', 'restored', 'missing', 'changed', 'same', 'expired'];

const steps: readonly Step[] = [
  ...via(
    machine,
    { mkdir: 'snapshots' },
    { mkdir: 'scheduled' },
    { mkdir: 'archive' },
    { mkdir: 'kept' },
    { mkdir: 'encrypted' },
  ),
  ...via(
    commands,
    run('put app/a old'),
    run('put app/b old'),
    runForJson('backup snapshots', 'keys'),
    runForJson('backup --list snapshots', 'backups[].empty'),
    run(`backup encrypted.kvb.age --recipient ${RECIPIENT}`, 'code'),
    run('backup --verify encrypted.kvb.age --json', 'json'),
    run(`backup encrypted --recipient ${RECIPIENT}`, 'code'),
    run('backup encrypted', 'code'),
    run('backup encrypted --unencrypted', 'code'),
    runForJson('restore snapshots --prefix app/ --into copy/', ...COUNTS),
    run('put app/a new'),
    runForJson('restore snapshots --prefix app/ --dry-run', ...COUNTS),
    run('restore snapshots --prefix app/ --json', 'json'),
    // A schedule and a continuous backup. Each is in the status until it is discontinued.
    run('backup --every 1h scheduled', undefined, { background: 'start' }),
    { ...runForJson('status'), until: '"backupSchedule":{' },
    interrupt,
    run('backup --continuous archive --upload-every 1s --verify-every 1h', undefined, {
      background: 'start',
    }),
    run('backup --list archive --json', 'fields', { until: '"lastVersion"' }),
    { ...runForJson('status'), until: '"passedAtMs":1' },
    run('put redis/0/job queued'),
    run('redis FLUSHALL'),
    {
      ...runForJson('backup --deletions archive', 'deletions[].command', 'deletions[].prefix'),
      until: '"versionBefore"',
    },
    interrupt,
    run('backup --discontinue', 'code'),
    runForJson('backup --verify archive'),
    runForJson('restore archive --to #4 --prefix redis/', ...COUNTS),
    run('get redis/0/job'),
    runForJson('restore archive --to #4 --db 0 --into-db 9', ...COUNTS),
    run('get job --db 9'),
    run('restore archive --to 2000-01-01T00:00:00Z --prefix redis/ --json', 'json'),
    run('delete --all', 'code'),
    runForJson('restore snapshots --dry-run', 'dryRun', 'restored'),
    runForJson('restore archive --to #4', 'dryRun', 'restored'),
    run('range'),
    { ...runForJson('status'), until: '"restoredFrom"' },
    // The same as subcommands.
    runForJson('backup list snapshots', 'backups[].empty'),
    runForJson('backup verify archive'),
    runForJson('backup deletions archive', 'deletions[].command', 'deletions[].prefix'),
    runForJson('backup discontinue --dry-run', 'isDryRun'),
    // A restore that replaces the keys.
    run('put app/newer replaced'),
    run('restore snapshots', 'code'),
    runForJson('restore snapshots --dry-run', 'dryRun', 'restored'),
    runForJson('restore snapshots --yes --start-over --keep-in kept', 'dryRun', 'restored'),
    run('range'),
    runForJson('backup list kept', 'backups[].empty'),
  ),
];

/** Backups to a directory, scheduled and continuous backups, and the options of a restore. */
export const backups: Interface<Step> = {
  name: 'backups',
  users: 'scripts and services that take and restore backups',
  requests: () => steps,
  open: openOwnCluster,
};
