import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { installationOf } from '#dist/operations/install/installation.js';
import { unitText } from '#dist/operations/install/units.js';
import { exitCodes } from '#dist/common/exit-codes.js';
import { root } from '../../support/root.ts';

const file = join(root, 'deploy', 'kvraft.service');
const unit = readFileSync(file, 'utf8');

const setting = (name: string): string | undefined => new RegExp(`^${name}=(.*)$`, 'm').exec(unit)?.[1];

test('the unit in deploy is the one that kvraft install writes', () => {
  assert.equal(unit, unitText(installationOf('kvraft')));
});

test('the systemd unit restarts a server after any failure that may be transient', () => {
  assert.equal(setting('Restart'), 'always');
  assert.equal(setting('StartLimitIntervalSec'), '0', 'otherwise systemd gives up after five quick failures');
  assert.equal(setting('RestartPreventExitStatus'), `${exitCodes.usage} ${exitCodes.damaged}`);
  assert.equal(setting('Wants'), setting('After'), 'After without Wants does not start a dependency');
});

test('the backup unit restarts after any failure that may be transient', () => {
  const backups = readFileSync(join(file, '..', 'kvraft-backup.service'), 'utf8');
  for (const line of [
    'Restart=always',
    'StartLimitIntervalSec=0',
    `RestartPreventExitStatus=${exitCodes.usage}`,
  ])
    assert.ok(backups.split('\n').includes(line), line);
});

test('the backup unit takes its credentials and location from an optional file', () => {
  const backups = readFileSync(join(file, '..', 'kvraft-backup.service'), 'utf8');
  assert.match(backups, /^EnvironmentFile=-\/etc\/kvraft\/backup-environment$/m);
  assert.match(backups, /^ExecStart=.* \$\{BACKUP_LOCATION\}$/m);
  assert.doesNotMatch(backups, /--config/, 'the option would override KVRAFT_SERVERS');
});

const isInstalled = spawnSync('systemd-analyze', ['--version']).status === 0;

test('systemd accepts the unit file', { skip: !isInstalled && 'systemd is not installed' }, () => {
  const { stdout, stderr } = spawnSync('systemd-analyze', ['verify', file], { encoding: 'utf8' });
  assert.doesNotMatch(stdout + stderr, /kvraft\.service:.*(Unknown|Failed|Invalid|ignoring)/i);
});
