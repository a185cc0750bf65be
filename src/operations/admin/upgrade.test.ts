import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RELEASE, versionFor } from '../../common/releases.ts';
import { programVersion } from '../../common/program-version.ts';
import { silentReporter } from '../../common/reporter.ts';
import { statusRow } from '../../server/peers/admin-client.ts';
import type { Observation } from '../../server/status/status.ts';
import { cluster, early, primaryBackup, unfinished } from '#test/support/server/problems/observations.js';
import type { AdminClient } from './admin-client.ts';
import type { StatusRow } from './status-rows.ts';
import {
  closingPorts,
  finishUpgrade,
  outdatedLeader,
  upgradeBlockers,
  type UpgradeContext,
} from './upgrade.ts';

const running = (...programs: readonly string[]): StatusRow[] =>
  programs.map((program, id) => ({ id, up: true, program }) as StatusRow);

test('an upgrade is not finished while the leader runs an older version than another member', () => {
  const older = versionFor(RELEASE - 1);
  assert.ok(outdatedLeader(RELEASE - 1, running(older, programVersion)).includes(versionFor(RELEASE)));
  assert.equal(outdatedLeader(RELEASE - 1, running(older, older)), '');
  assert.equal(outdatedLeader(RELEASE, running(programVersion, programVersion)), '');
});

test('lag blocks an upgrade by its duration', () => {
  const blockers = (health: object): string => {
    const common = { up: true, leaderId: 0, commitIndex: 50_000, waiting: '', refusal: '', health };
    const rows = [50_000, 49_999, 0].map((lastApplied, id) => ({ id, lastApplied, ...common }) as StatusRow);
    return upgradeBlockers(rows, []).join();
  };
  assert.match(
    blockers({ applyLagMs: 0, followers: [{ id: 1, lagMs: 9_000, condition: 'lagging' }] }),
    /^server 1 is 9.0 s behind[^,]*$/,
  );
});

test('a server before 0.6.0 blocks an upgrade, with the remedy', async () => {
  for (const old of [{ program: '0.5.0' }, {}]) {
    const row = await statusRow(1, async () => ({ id: 1, ...old }));
    const [blocker = '', ...others] = upgradeBlockers([row], []);
    assert.match(
      blocker,
      /^server 1 runs .* upgrade to 0\.6\.0 first, or stop all servers and start them with this version$/,
    );
    assert.deepEqual(others, []);
  }
  for (const program of ['0.6.0', '0.10.0']) assert.ok((await statusRow(1, async () => ({ program }))).up);
});

test("a leader's cluster version below 6 blocks an upgrade, but that of an empty server does not", () => {
  const blockers = ({ servers, monitors }: Observation): string => upgradeBlockers(servers, monitors).join();
  const remedy = /^the cluster version is 5: run kvraft upgrade --finish with kvraft 0\.6\.0 first/;
  assert.match(blockers(cluster({ release: 5 }, { release: 5 })), remedy);
  assert.match(blockers(primaryBackup([{}], { role: 'leader', release: 5 })), remedy);
  assert.equal(blockers(cluster({ release: 6 }, { release: 1 })), '');
});

/** Runs `upgrade --finish` against leaders of 0.6.0. Returns its requests and its output. */
async function finish({ servers, monitors }: Observation, isDryRun = false): Promise<string> {
  const lines: string[] = [];
  const print = (line: string): void => void lines.push(line);
  const admin = {
    status: async () => ({ rows: servers, monitors }),
    async ask(_: string, { ofMonitors }: { ofMonitors: boolean }) {
      print(ofMonitors ? 'asks the monitors' : 'asks the servers');
      return { leads: true, release: 6, waiting: '' };
    },
  } as unknown as AdminClient;
  await finishUpgrade(admin, { isDryRun, reporter: { ...silentReporter, info: print, warn: print } });
  return lines.join('\n');
}

test('below cluster version 6, --finish completes only the upgrade to 0.6.0', async () => {
  const finished =
    /^asks the servers\nthe cluster version is 6: the upgrade to kvraft 0\.6\.0 is finished\nnext: .*$/;
  assert.match(await finish(cluster(unfinished, early)), finished);
  assert.match(await finish(cluster(unfinished, early), true), /^would raise the cluster version to 6, .*$/);
  // Monitors that already run this version keep their rollback.
  assert.match(await finish(primaryBackup([unfinished, early], { release: 6 })), finished);
  await assert.rejects(finish(cluster({ program: '0.6.0', release: 6 }, { release: 6 })), {
    message: /still 6: waiting for its leader/,
  });
});

const openPorts = [
  { kind: 'clients', port: 8_000 },
  { kind: 'clients', port: 6_379 },
  { kind: 'peers', port: 9_000 },
];

const closing = (
  program: string,
  context: Partial<UpgradeContext> = {},
  row: object = { openPorts },
): string[] =>
  closingPorts([{ id: 2, up: true, program, ...row } as StatusRow], {
    ...{ hosts: ['a', 'b'], secret: null, protectedMode: undefined },
    ...context,
  });

test('the check names the ports that protected mode is going to close', () => {
  const hosts = ['localhost', 'localhost'];
  const [clients = '', peers = ''] = closing('0.6.0', { hosts });
  assert.match(clients, /server 2 will refuse .* 8000.* 6379 .*enable authentication.*PROTECTED_MODE=false/);
  assert.match(peers, /port 9000 .*require a cluster secret/);
  for (const none of [closing('0.6.0', {}, {}), closing('0.10.0')]) assert.deepEqual(none, []);
  assert.deepEqual(closing('0.6.0', { protectedMode: false }), []);
});

test('choosing protected mode does not unblock members that would refuse each other', () => {
  const protectedMode = true;
  const [peers = '', ...others] = closing('0.6.0', { protectedMode });
  assert.match(peers, /port 9000 /);
  assert.doesNotMatch(peers, /or to true/);
  assert.deepEqual(others, []);
  for (const hosts of [['a'], ['localhost', 'localhost']])
    assert.deepEqual(closing('0.6.0', { protectedMode, hosts }), []);
});

test('a peer port whose secret is not required stays open', () => {
  assert.doesNotMatch(closing('0.6.0', { secret: { isRequired: false } }).join(), /9000/);
});
