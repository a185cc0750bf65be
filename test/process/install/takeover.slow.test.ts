/** `kvraft install` of a bundle that takes over from an earlier server, on machines with a real systemd. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startDebianRedis, whyNoDebianRedis } from '../../support/site/debian-redis.ts';
import { assertRefused, HOST, REDIS, untilSucceeds } from '../../support/site/installing.ts';
import { Site, whyNoSite, type Machine } from '../../support/site/site.ts';

const skip = whyNoSite() || whyNoDebianRedis();

const BUNDLE = '/root/kvraft-cluster/server-0';
const INSTALL = `kvraft install ${BUNDLE}`;
const REDIS_DATA = '/var/lib/redis/kvraft/server-0';
const INSTALLED_DATA = '/var/lib/kvraft/server-0';
/** Returns as soon as the new process exists, long before it is ready. */
const RESTART = `systemctl stop redis-server; systemctl start --no-block redis-server
  until grep -qs kvraft /proc/$(systemctl show -P MainPID redis-server)/cmdline; do sleep 0.05; done`;
const MOVED = /has moved this server's data to \/var\/lib\/kvraft\/server-0/;

/** Writes a bundle for the server in `data`. Like that of `kvraft adopt`, it admits clients without TLS. */
async function writeBundle(
  machine: Machine,
  data: string,
  { seenAt = data, files = {} } = {},
): Promise<void> {
  const { clusterId } = JSON.parse(await machine.run(`cat ${data}/identity.json`)) as { clusterId: string };
  await machine.run(`cd /root; kvraft init --secure ${HOST}; cd ${BUNDLE}
    sed -i 's/"ca": "ca.pem"/&, "mode": "allow"/' config.json
    echo '{ "administrators": [], "extra": true }' > cluster-record.json
    echo '${JSON.stringify({ clusterId, dataDirectory: seenAt, files })}' > adoption.json`);
}

async function swappedRedis(site: Site, hasDisk: boolean): Promise<Machine> {
  const machine = await site.boot(HOST, { hasDisk });
  await startDebianRedis(machine, 'secret');
  await machine.run(`${REDIS} set job waiting; kvraft install --redis`);
  await writeBundle(machine, REDIS_DATA);
  return machine;
}

async function assertServes(machine: Machine): Promise<void> {
  await untilSucceeds(machine, `${REDIS} get job | grep -x waiting`);
  assert.match(await machine.run(`redis-cli -h ${HOST} get job`), /^NOAUTH/);
}

/** Makes the earlier server run this JavaScript before each start. */
const beforeStart = (machine: Machine, code: string): Promise<string> =>
  machine.run(`echo 'if (require("worker_threads").isMainThread) ${code}' > /etc/before-start.cjs
    printf '[Service]\\nEnvironment=NODE_OPTIONS=--require=/etc/before-start.cjs\\n' \\
      > /etc/systemd/system/redis-server.service.d/before-start.conf; systemctl daemon-reload`);

const SLEEP = 'Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 3000)';

/** Kills the command before each of its steps, until it ends or reaches `lastStep`. Returns its last result, and the steps. */
async function installWithKills(machine: Machine, lastStep?: RegExp) {
  const driver = `node /opt/build-0/dist/test/support/site/interrupted-install-main.js ${BUNDLE} /root/steps`;
  await machine.run('rm -f /root/steps');
  for (;;) {
    const result = await machine.try(`${driver}; true`);
    const steps = await machine.run('cat /root/steps');
    if (result.code !== 137 || lastStep?.test(steps)) return { ...result, steps };
    const startable = await machine.run(
      `for each in ${REDIS_DATA} ${INSTALLED_DATA}; do if [ -d $each ] && [ ! -e $each/moved.txt ]; then cat $each/identity.json > /dev/null; echo $each; fi; done`,
    );
    assert.ok(startable.split('\n').length <= 2, `two copies can start after:\n${steps}`);
  }
}

for (const [how, hasDisk] of [
  ['renames', false],
  ['copies', true],
] as const)
  test(
    `a takeover that ${how} the data is undone or completed, however often it is killed`,
    { skip },
    async () => {
      await using site = new Site('10.0.0.1');
      const machine = await swappedRedis(site, hasDisk);
      await machine.run(`cp ${BUNDLE}/server.key /root; echo broken > ${BUNDLE}/server.key`);
      const failed = await installWithKills(machine);
      assert.match(
        failed.stderr,
        /kvraft has not started[^]*put back, and redis-server.service is started again/,
      );
      assert.equal(failed.steps.includes('before the stop'), hasDisk);
      await assertServes(machine);
      await machine.run(
        `[ ! -e /etc/kvraft ] && [ ! -e ${INSTALLED_DATA} ] && ! systemctl is-enabled kvraft`,
      );

      await machine.run(`cp /root/server.key ${BUNDLE}; ${REDIS} set later kept`);
      const { code, stderr, steps } = await installWithKills(machine);
      assert.equal(code, 0, stderr);
      assert.match(steps, /^write .*config.json\n[^]*^stop redis-server[^]*^start kvraft\ndisable and mask/m);
      await assertServes(machine);
      assert.equal(await machine.run(`${REDIS} get later`), 'kept\n');
      assert.equal(await machine.run('systemctl is-enabled redis-server kvraft'), 'masked\nenabled\n');
      assert.doesNotMatch(
        await machine.run(`ls /etc /etc/kvraft ${REDIS_DATA}`),
        /takeover|adoption|identity|^log$/m,
      );
      for (const flags of ['--port 7000', '--write-back'])
        assert.match((await machine.try(`kvraft redis-server --dir /var/lib/redis ${flags}`)).stderr, MOVED);
      assert.match(await machine.run(INSTALL), /up to date/);

      await machine.run(`systemctl stop kvraft; rm -r ${INSTALLED_DATA}; ${INSTALL}`);
      assert.match((await machine.try(`redis-cli -h ${HOST} set open 1`)).stdout, /^(?!OK)/);
    },
  );

test('a takeover checks everything before it stops the earlier server', { skip }, async () => {
  await using site = new Site('10.0.0.1');
  const machine = await swappedRedis(site, false);
  const pid = await machine.run('systemctl show -P MainPID redis-server');
  const edit = (file: string, from: string, to: string): [string, string] => [
    `cp ${BUNDLE}/${file} /root/saved; sed -i 's|${from}|${to}|' ${BUNDLE}/${file}`,
    `cp /root/saved ${BUNDLE}/${file}`,
  ];
  const listen = `node -e "require('net').createServer().listen(8100)"`;
  const cases: readonly (readonly [cause: string, cure: string, message: RegExp])[] = [
    [...edit('adoption.json', '"clusterId":"', '&0'), /is not running here, and has no data/],
    [...edit('adoption.json', '"clusterId"', '"other"'), /adoption.json .* is damaged/],
    [...edit('adoption.json', '"files":{', '&"old.pem":"/nowhere"'), /add it to the bundle as old.pem/],
    [...edit('config.json', '"server.pem"', '"other.pem"'), /needs \/etc\/kvraft\/other.pem/],
    [
      'mkdir -p /var/lib/kvraft; mount -t tmpfs -o size=8m none /var/lib/kvraft',
      'umount /var/lib/kvraft',
      /has 8 MiB/,
    ],
    [`cp -a ${REDIS_DATA} /var/lib/kvraft`, `rm -r ${INSTALLED_DATA}`, /server-0 is not empty/],
    [`ln -s /etc ${REDIS_DATA}/link`, `rm ${REDIS_DATA}/link`, /is a link/],
    [
      `systemd-run --unit other ${listen}; until grep -q :1FA4 /proc/net/tcp*; do sleep 0.1; done`,
      'systemctl stop other',
      /port 8100 is in use by other.service/,
    ],
    [
      'systemd-run --unit shop --property Requires=redis-server.service sleep infinity',
      'systemctl stop shop',
      /shop.service cannot run without it/,
    ],
  ];
  for (const [cause, cure, message] of cases) {
    await machine.run(cause);
    await assertRefused(machine, INSTALL, message);
    await machine.run(cure);
  }
  await machine.run(`cp -a ${REDIS_DATA} /root/copy`);
  await assertRefused(machine, `${INSTALL} --data /root/copy`, /is only a copy/);
  await assertRefused(machine, `${INSTALL} --rebuild`, /not installed yet/);
  assert.match(await machine.run(`${INSTALL} --dry-run`), /^would stop redis-server.service$/m);
  assert.equal(await machine.run('systemctl show -P MainPID redis-server; ls /etc/kvraft* || true'), pid);

  const dump = 'stat -c %i /var/lib/redis/dump.rdb';
  const before = await machine.run(`${REDIS} set unsaved 1 > /dev/null; ${dump}`);
  await machine.run(INSTALL);
  assert.equal(await machine.run(dump), before, 'a save prolongs the outage');
});

test(
  'a takeover waits for an earlier server that is starting, and reports one that fails',
  { skip },
  async () => {
    await using site = new Site('10.0.0.1');
    const machine = await swappedRedis(site, false);
    await beforeStart(machine, SLEEP);
    const plan = await machine.run(`${RESTART}; ${INSTALL} --dry-run`);
    assert.match(plan, /^would disable and mask redis-server.service$/m);

    await machine.run(`echo broken > ${BUNDLE}/server.key`);
    assert.match((await machine.try(INSTALL)).stderr, /put back, and redis-server.service is started again/);
    await beforeStart(machine, 'process.exit(1)');
    assert.match((await machine.try(INSTALL)).stderr, /put back, but redis-server.service has not started/);
  },
);

test('a resumed undo reports an earlier server that fails to start', { skip }, async () => {
  await using site = new Site('10.0.0.1');
  const machine = await swappedRedis(site, false);
  await machine.run(`echo broken > ${BUNDLE}/server.key`);
  await installWithKills(machine, /^start redis-server/m);
  await beforeStart(machine, 'process.exit(1)');
  const plan = await machine.try(`${INSTALL} --dry-run`);
  assert.doesNotMatch(plan.stdout + plan.stderr, /was put back/);
  assert.match((await machine.try(INSTALL)).stderr, /put back, but redis-server.service has not started/);
});

test('adopt finds a server that is starting', { skip }, async () => {
  await using site = new Site('10.0.0.1');
  const machine = await swappedRedis(site, false);
  await beforeStart(machine, SLEEP);
  const adopt = `cd /root; rm -rf kvraft-cluster; kvraft adopt ${HOST}`;
  // The server may not be serving yet, but the command must not look for it elsewhere.
  const { stderr } = await machine.try(`${RESTART}; ${adopt}`);
  assert.doesNotMatch(stderr, /no kvraft server is running|ssh/);
  await assertServes(machine);
  await machine.run(adopt);
});

test('a server without a unit is stopped, and the service that contains it stays', { skip }, async () => {
  await using site = new Site('10.0.0.1');
  const machine = await site.boot(HOST);
  await machine.run(`echo key > /srv/client.key
    systemd-run --unit manager --working-directory /srv sh -c 'echo "kvraft dev & sleep infinity" > start; exec sh start'`);
  await untilSucceeds(machine, 'kvraft put job 1');
  await writeBundle(machine, '/srv/data/server-0', { files: { 'old.key': '/srv/client.key' } });
  await machine.run(INSTALL);
  assert.equal(await machine.run('systemctl is-active manager; cat /etc/kvraft/old.key'), 'active\nkey\n');
  await untilSucceeds(machine, 'kvraft get job --context /root/kvraft-cluster/clients/admin');
  assert.match((await machine.try('cd /srv; kvraft dev')).stderr, MOVED);
  await machine.run('cd /srv; kvraft init --servers 1');
  for (const command of ['server 0', 'server 0 --rebuild', 'server 0 --join localhost:8000'])
    assert.match((await machine.try(`cd /srv; kvraft ${command}`)).stderr, MOVED, command);
});

test("a container's volume is taken over once the container has stopped", { skip }, async () => {
  await using site = new Site('10.0.0.1');
  const machine = await site.boot(HOST);
  await machine.run(`mkdir -p /box /srv/volume; for each in bin lib lib64; do ln -s usr/$each /box; done; echo key > /srv/volume/own.key
    systemd-run --unit box -p RootDirectory=/box -p MountAPIVFS=yes -p 'BindPaths=/usr /opt /etc /srv/volume:/data' \\
      -p WorkingDirectory=/data -E KVRAFT_PATH=/data /usr/bin/env kvraft dev`);
  await untilSucceeds(machine, 'kvraft put job 1');
  await writeBundle(machine, '/srv/volume/server-0', {
    seenAt: '/data/server-0',
    files: { 'old.key': '/data/own.key' },
  });
  await assertRefused(machine, INSTALL, /runs in a container.*--data/);
  await machine.run('systemctl stop box');
  await assertRefused(machine, INSTALL, /name its directory with --data/);
  await assertRefused(machine, `${INSTALL} --data /srv`, /does not have the data of server 0/);
  await machine.run(
    `${INSTALL} --data /srv/volume; ${INSTALL} --data /srv/volume; grep key /etc/kvraft/old.key`,
  );
  await untilSucceeds(machine, 'kvraft get job --context /root/kvraft-cluster/clients/admin');
});

test('an installed server is taken over in place, or keeps its files', { skip }, async () => {
  await using site = new Site('10.0.0.1');
  const machine = await site.boot(HOST);
  await machine.run(`cd /srv; kvraft init ${HOST}; kvraft install . --id 0; kvraft put job 1`);
  await writeBundle(machine, INSTALLED_DATA);
  const files = 'cd /etc/kvraft; stat -c "%n %U %a" . *; cat *; systemctl is-enabled kvraft';
  const before = await machine.run(files);
  await machine.run(`cp ${BUNDLE}/server.key /root; echo broken > ${BUNDLE}/server.key`);
  assert.match((await machine.try(INSTALL)).stderr, /put back, and kvraft.service is started again/);
  await untilSucceeds(machine, 'cd /srv; kvraft get job');
  assert.equal(await machine.run(files), before);

  await machine.run(`cp /root/server.key ${BUNDLE}; ${INSTALL}`);
  await machine.run(
    `cd /etc/kvraft; cmp config.json ${BUNDLE}/config.json; cmp config.json.old /srv/config.json`,
  );
  await untilSucceeds(machine, 'kvraft get job --context /root/kvraft-cluster/clients/admin');
});
