/** Adopts each of docs/redis-migration.md#other-starting-points under a real systemd, with the commands that `kvraft adopt` prints. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Problem } from '#dist/api/http/problems.js';
import type { StatusRow } from '#dist/server/status/status.js';
import { growth } from '../../support/release-5-growth.ts';
import { RELEASE_5, releasedBuild, whyNotBuildable } from '../../support/released.ts';
import { root } from '../../support/root.ts';
import { printedSteps } from '../../support/site/manual.ts';
import { Site, whyNoSite, type Machine } from '../../support/site/site.ts';

const skip = whyNoSite();
const HOSTS = ['10.0.0.10', '10.0.0.11', '10.0.0.12'];
const ADOPT = `kvraft adopt ${HOSTS.join(' ')}`;

const boot = (site: Site, options = {}): Promise<[Machine, Machine, Machine]> =>
  Promise.all(HOSTS.map((host) => site.boot(host, options))) as Promise<[Machine, Machine, Machine]>;

/** Starts a command in /srv, as a unit that someone has written by hand. */
const serve = (machine: Machine, command: string, variables = ''): Promise<string> =>
  machine.run(`cat > /etc/systemd/system/old.service << END
[Service]
WorkingDirectory=/srv
Environment=${variables}
ExecStart=/usr/bin/env ${command.trim()}
Restart=always
[Install]
WantedBy=multi-user.target
END
    systemctl enable --now old`);

/** Runs the printed steps, except the backup's, and replaces a machine to show that the cluster is a managed one. */
async function complete(site: Site, printed: string, edit = (step: string): string => step): Promise<void> {
  for (const step of printedSteps(printed).filter((each) => !each.includes('<host>')))
    await site.run(edit(step));
  await site.eventually('kvraft status --json', /(?:"mode":"require".*){3}/);
  await site.machine('10.0.0.11').powerOff();
  await site.boot('10.0.0.13');
  await site.eventually('kvraft put quorum yes');
  for (const step of printedSteps(await site.run('kvraft member replace 1 10.0.0.13'))) await site.run(step);
  await site.run('kvraft secret rotate; kvraft cert renew; kvraft status --wait 2m');
  const { servers, problems } = JSON.parse(await site.run('kvraft status --json')) as {
    servers: StatusRow[];
    problems: Problem[];
  };
  assert.deepEqual(
    servers.map((row) => row.up && [row.voters.length, row.listeners.some(({ name }) => name === 'http')]),
    HOSTS.map(() => [3, true]),
  );
  assert.deepEqual(
    problems.filter(({ code }) => /config|settings|tls|member/.test(code)),
    [],
  );
}

async function withLogs(site: Site, run: () => Promise<void>): Promise<void> {
  await run().catch(async (cause: unknown) => {
    throw new Error(`the servers' logs end with:\n${await site.logs()}`, { cause });
  });
}

test('a development server stays closed to other machines', { skip }, async () => {
  await using site = new Site('10.0.0.1');
  const [first] = await boot(site);
  await withLogs(site, async () => {
    await first.run('cd /srv; setsid kvraft dev > log 2>&1 &');
    await site.eventually('ssh 10.0.0.10 kvraft put early kept');
    await complete(site, await site.run(ADOPT));
    assert.equal(await first.run('kvraft get early --servers localhost:8000'), 'kept');
    assert.notEqual((await site.try('kvraft get early --servers 10.0.0.10:8000 --timeout 2s')).code, 0);
    assert.match(
      (await site.try('kvraft get early --servers 10.0.0.10:8000 --ca kvraft-cluster/ca/ca.pem')).stderr,
      /authentication required/,
    );
  });
});

test('a cluster from plain init, which was open to other machines', { skip }, async () => {
  await using site = new Site('10.0.0.1');
  await boot(site);
  await withLogs(site, async () => {
    await site.run(`mkdir plain; cd plain; kvraft init ${HOSTS.join(' ')}
      sed -i '1a "protectedMode": false,' config.json`);
    for (const [id, host] of HOSTS.entries())
      await site.run(`tar -cC plain . | ssh ${host} sudo kvraft install - --id ${id}`);
    await site.run('kvraft put early kept; kvraft upgrade --finish', 'plain');
    await complete(site, await site.run(`${ADOPT} --config plain/config.json`));
    assert.equal(await site.run('kvraft get early --servers 10.0.0.13:8000'), 'kept');
  });
});

test("the image's single server, with its password", { skip }, async () => {
  await using site = new Site('10.0.0.1');
  const [first] = await boot(site);
  const login = 'KVRAFT_USER=default KVRAFT_PASSWORD=secret';
  await withLogs(site, async () => {
    await serve(
      first,
      'kvraft server',
      'KVRAFT_IMAGE_CONFIG=/mounted/config.json KVRAFT_PATH=/srv KVRAFT_PASSWORD=secret KVRAFT_KEY_BYTES_MAX=777',
    );
    await site.eventually(`${login} kvraft put early kept --servers 10.0.0.10:8000`);
    const printed = await site.run(`${login} ${ADOPT} --servers 10.0.0.10:8000`);
    // The machine has the volume of a container at another path.
    await first.run('systemctl disable --now old; mv /srv /volume');
    const [install = ''] = printedSteps(printed);
    assert.match((await site.try(install)).stderr, /nothing was changed: .*--data/);
    await complete(site, printed, (step) => (step === install ? `${step} --data /volume` : step));
    assert.equal(await site.run(`${login} kvraft get early --servers 10.0.0.13:8000`), 'kept');
    assert.match(await site.run('kvraft settings list'), /keyBytesMax +777/);
  });
});

test(
  'a cluster that was grown by the manual of release 5',
  { skip: skip || whyNotBuildable(RELEASE_5) },
  async () => {
    const release5 = await releasedBuild(RELEASE_5);
    await using site = new Site('10.0.0.1', { builds: [root, release5] });
    const machines = await boot(site, { build: release5 });
    const [first, ...others] = machines;
    const inFirst = (script: string): Promise<string> => first.run(`cd /srv\n${script}`);
    await withLogs(site, async () => {
      await serve(first, 'kvraft redis-server --requirepass pw');
      await site.eventually("ssh 10.0.0.10 'cd /srv; kvraft redis SET early kept'");
      await inFirst(`systemctl stop old\n${growth.configure}`);
      await serve(first, growth.start);
      await site.eventually(`ssh 10.0.0.10 'cd /srv; ${growth.wait}'`);
      await inFirst(growth.register);
      for (const [at, machine] of others.entries()) {
        await site.run(
          `ssh 10.0.0.10 tar -cC /srv/kvraft/cluster cluster-secret | ssh ${machine.address} 'tar -xC /srv'`,
        );
        await serve(machine, growth.joinCluster.replace('server 1', `server ${at + 1}`));
      }
      await inFirst(growth.wait);
      first.installPackage(root);
      assert.match((await site.try(ADOPT)).stderr, /upgrade to 0\.6\.0 first, or stop all servers/);
      for (const machine of machines) await machine.run('systemctl stop old');
      for (const machine of machines) {
        machine.installPackage(root);
        await machine.run('systemctl start old');
      }
      await inFirst(growth.wait);
      await inFirst('kvraft upgrade --finish --config kvraft/cluster/config.json');
      await complete(site, await site.run(ADOPT));
      assert.match(
        await site.run(
          'KVRAFT_USER=default KVRAFT_PASSWORD=pw kvraft redis GET early --servers 10.0.0.13:8000',
        ),
        /kept/,
      );
      await site.run('kvraft adopt --finish');
    });
  },
);
