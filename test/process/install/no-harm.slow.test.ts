/** What `kvraft install` refuses, and `--redis`, on machines with a real systemd. */
import assert from 'node:assert/strict';
import { dirname } from 'node:path';
import { test } from 'node:test';
import { startDebianRedis, whyNoDebianRedis } from '../../support/site/debian-redis.ts';
import { assertRefused, HOST, REDIS, untilSucceeds } from '../../support/site/installing.ts';
import { procedure } from '../../support/site/manual.ts';
import { Site, whyNoSite, type Machine } from '../../support/site/site.ts';

const skip = whyNoSite() || whyNoDebianRedis();

const SWAP = 'kvraft install --redis';
const SECURE = 'kvraft install /root/kvraft-cluster/server-0';
const CONFIG = '/etc/redis/redis.conf';
const DROP_IN = '/etc/systemd/system/redis-server.service.d/zz-kvraft.conf';

async function programOf(machine: Machine): Promise<string> {
  const command = await machine.run('cat /proc/$(systemctl show -P MainPID redis-server)/cmdline');
  return command.includes('kvraft') ? 'kvraft' : 'Redis';
}

test('a port that is bound, but not listening, is refused', { skip }, async () => {
  await using site = new Site('10.0.0.1');
  const machine = await site.boot(HOST);
  // Node.js sets SO_REUSEADDR, with which the server could share the port.
  await machine.run(`cd /root; kvraft init --secure ${HOST}
    echo 'use Socket; socket(S, AF_INET, SOCK_STREAM, 0); bind(S, sockaddr_in(8100, INADDR_ANY)) or die; open(F, ">/root/bound"); sleep' > bind.pl
    systemd-run --unit other perl /root/bind.pl`);
  await untilSucceeds(machine, '[ -e /root/bound ]');
  await assertRefused(machine, SECURE, /port 8100 is in use/);
});

test("--redis runs kvraft in Debian's unit, with Redis's data and password", { skip }, async () => {
  await using site = new Site('10.0.0.1');
  const machine = await site.boot(HOST);
  await assertRefused(machine, SWAP, /no unit of Redis or Valkey/);
  await startDebianRedis(machine, 'secret');
  await machine.run(`${REDIS} set job waiting; cd /root; kvraft init --secure ${HOST}`);
  await assertRefused(
    machine,
    SECURE,
    /port 6379 is in use by redis-server.service, which is Redis.*install --redis/,
  );
  await assertRefused(machine, `${SWAP} dbus`, /not a unit that runs redis-server/);

  await machine.run(`echo 'cluster-enabled yes' >> ${CONFIG}`);
  await assertRefused(machine, SWAP, /redis.conf:\d+: cluster-enabled/);
  await machine.run(`sed -i '$d' ${CONFIG}; ${REDIS} config set requirepass other`);
  await assertRefused(machine, SWAP, /another password than its configuration/);
  await machine.run(`REDISCLI_AUTH=other redis-cli config set requirepass secret appendonly yes`);
  await assertRefused(machine, SWAP, /another appendonly than its configuration/);
  await machine.run(`${REDIS} config set appendonly no; ${REDIS} replicaof 127.0.0.1 1`);
  await assertRefused(machine, SWAP, /takes part in replication/);
  // Without rules, Redis would stop without a save.
  await machine.run(`${REDIS} replicaof no one; ${REDIS} config set save ''; ${REDIS} set unsaved kept`);

  assert.match(
    await machine.run(`${SWAP} redis --dry-run; [ ! -e ${DROP_IN} ]`),
    /^would restart redis-server/m,
  );
  await machine.run(
    `systemd-run --unit shop --property Requires=redis-server.service sleep infinity; ${SWAP}`,
  );
  assert.equal(await programOf(machine), 'kvraft');
  assert.equal(
    await machine.run(`${REDIS} mget job unsaved; systemctl is-active shop`),
    'waiting\nkept\nactive\n',
  );
  assert.match(await machine.run(`redis-cli -h ${HOST} get job`), /^NOAUTH/);
  assert.match(await machine.run(SWAP), /already runs kvraft/);
  await assertRefused(
    machine,
    SECURE,
    /a kvraft server with its data in \/var\/lib\/redis\/kvraft\/server-0.*kvraft adopt/,
  );

  // Redis's files are outdated by now, so a failed start must not bring it back.
  await machine.run(`${REDIS} set job done; systemctl stop redis-server; chown root /var/lib/redis/kvraft`);
  assert.match((await machine.try(SWAP)).stderr, /kvraft has not started/);
  await machine.run(`[ -e ${DROP_IN} ]; chown redis /var/lib/redis/kvraft; ${SWAP}`);

  await machine.run(procedure(/--write-back\n.*zz-kvraft/));
  await untilSucceeds(machine, `${REDIS} get job | grep -x done`);
  assert.equal(await programOf(machine), 'Redis');
  await machine.run(`${REDIS} set job again; ${SWAP}; ${REDIS} get job | grep -x again`);
});

test('--redis goes back to Redis if kvraft does not start', { skip }, async () => {
  await using site = new Site('10.0.0.1');
  const machine = await site.boot(HOST);
  await startDebianRedis(machine, 'secret');
  await machine.run(`${REDIS} set job waiting; mkdir /var/lib/redis/kvraft`);
  const { code, stderr } = await machine.try(SWAP);
  assert.equal(code, 1);
  assert.match(stderr, /kvraft has not started[^]*not writable[^]*redis-server.service runs Redis again/);
  assert.equal(await programOf(machine), 'Redis');
  await untilSucceeds(machine, `[ ! -e ${DROP_IN} ] && ${REDIS} get job | grep -x waiting`);
});

test('--redis waits for the end of a long load, and reports one that fails late', { skip }, async () => {
  await using site = new Site('10.0.0.1');
  const machine = await site.boot(HOST);
  await startDebianRedis(machine, 'secret');
  const dump = '/var/lib/redis/dump.rdb';
  await machine.run(`${REDIS} eval 'for i = 1, 300000 do redis.call("set", i, i) end' 0
    systemctl stop redis-server; cp ${dump} /root; truncate --size -100 ${dump}`);
  assert.match((await machine.try(SWAP)).stderr, /kvraft has not started[^]*is as it was/);
  await machine.run(`[ ! -e ${DROP_IN} ]; cat /root/dump.rdb > ${dump}`);
  assert.equal(await machine.run(`${SWAP} > /dev/null; ${REDIS} dbsize`), '300000\n');
  const dependent = `systemd-run --quiet --pipe -p Requires=redis-server.service -p After=redis-server.service env ${REDIS} dbsize`;
  assert.equal(await machine.run(`systemctl stop redis-server; ${dependent}`), '300000\n');
});

test(
  "--redis keeps the unit's arguments and its system call filter, and updates its drop-in",
  { skip },
  async () => {
    await using site = new Site('10.0.0.1');
    const machine = await site.boot(HOST);
    await startDebianRedis(machine, 'secret');
    await machine.run(`mkdir ${dirname(DROP_IN)}; cat > ${dirname(DROP_IN)}/own.conf <<'END'
[Service]
Environment="TUNING=--timeout 77"
ExecStart=
ExecStart=/usr/local/bin/redis-server ${CONFIG} --dbfilename "%p \\"100%%\\" $$.rdb" \\
# A comment can interrupt a line.
  --notify-keyspace-events '' $TUNING --daemonize no
END
    systemctl daemon-reload; systemctl restart redis-server`);
    const settings = `for each in dbfilename timeout; do ${REDIS} config get $each; done`;
    await untilSucceeds(machine, `${REDIS} ping | grep PONG`);
    const filter = 'systemctl show -P SystemCallFilter redis-server';
    const before = await machine.run(`${settings}; ${filter}`);
    assert.match(before, /^redis-server "100%" \$\.rdb\ntimeout\n77\n.*epoll_wait/m);
    assert.equal(await machine.run(`${SWAP} > /dev/null; ${settings}; ${filter}`), before);

    const written = await machine.run(`cat ${DROP_IN}`);
    await machine.run(`sed -i /^NotifyAccess/d ${DROP_IN}; systemctl daemon-reload`);
    assert.match(await machine.run(SWAP), /already runs kvraft; the drop-in applies from its next start/);
    assert.equal(await machine.run(`cat ${DROP_IN}`), written);
    await machine.try(
      `sed -i /^NotifyAccess/d ${DROP_IN}; systemctl daemon-reload; systemctl restart redis-server`,
    );
    await untilSucceeds(machine, 'journalctl --unit redis-server | grep "set NotifyAccess=all"');
  },
);

test('--redis leaves a unit that runs kvraft alone if the drop-in would not start', { skip }, async () => {
  await using site = new Site('10.0.0.1');
  const machine = await site.boot(HOST);
  await startDebianRedis(machine, 'secret');
  await machine.run(`${SWAP} > /dev/null; mv ${DROP_IN} ${dirname(DROP_IN)}/own.conf
    echo Environment=PATH=/opt/empty >> ${dirname(DROP_IN)}/own.conf; systemctl daemon-reload`);
  assert.match((await machine.try(SWAP)).stderr, /a unit could not run kvraft/);
  await machine.run(`[ ! -e ${DROP_IN} ]`);
});

test('--redis leaves Redis running if its data would not fit', { skip }, async () => {
  await using site = new Site('10.0.0.1');
  const machine = await site.boot(HOST);
  await machine.run('mkdir /var/lib/redis; mount -t tmpfs -o size=40m tmpfs /var/lib/redis');
  await startDebianRedis(machine, 'secret');
  await machine.run(`${REDIS} setrange large 9000000 x`);
  assert.match((await machine.try(SWAP)).stderr, /nothing was changed: .*needs about \S+ MiB.*has 40 MiB/);
  assert.equal(await programOf(machine), 'Redis');
});

test('--redis reports a stop at which Redis does not save', { skip }, async () => {
  await using site = new Site('10.0.0.1');
  const machine = await site.boot(HOST);
  await startDebianRedis(machine, 'secret');
  await machine.run('echo shutdown-on-sigterm nosave >> /etc/redis/redis.conf');
  assert.match((await machine.try(SWAP)).stderr, /nothing was changed: .*shutdown-on-sigterm/);
  // Redis ignores this signal, as it does SIGTERM while its save fails. So does kvraft, which is killed once it has guarded the files.
  await machine.run(`sed -i '$d' /etc/redis/redis.conf; mkdir /etc/systemd/system/redis-server.service.d
    printf '[Service]\\nKillSignal=SIGHUP\\nTimeoutStopSec=1\\nExecStartPost=+/bin/sh -c "until ${REDIS} -e incr starts; do sleep 0.1; done"\\n' > /etc/systemd/system/redis-server.service.d/stop.conf
    printf '[Unit]\\nRequires=redis-server.service\\n[Service]\\nExecStart=/bin/sleep infinity\\n' > /etc/systemd/system/shop.service
    systemctl start shop`);
  assert.match((await machine.try(SWAP)).stderr, /Redis has not saved at its stop[^]*runs Redis again/);
  assert.equal(await programOf(machine), 'Redis');
  assert.equal(await machine.run(`${REDIS} get starts; systemctl is-active shop`), '2\nactive\n');
});

test("a configuration's own data is moved or refused, and its secret stays", { skip }, async () => {
  await using site = new Site('10.0.0.1');
  const machine = await site.boot(HOST);
  await machine.run(`mkdir -p /srv/cluster /srv/other; cd /srv/other; kvraft init ${HOST}; cd /srv/cluster; kvraft init ${HOST}
    sed -i 's|"./data"|".."|' config.json; systemd-run --unit earlier --same-dir kvraft server 0`);
  await untilSucceeds(machine, 'cd /srv/cluster; kvraft put job 1');
  await machine.run('systemctl stop earlier; tar -cf /srv/bundle.tar -C /srv/cluster .');
  await assertRefused(machine, 'kvraft install /srv/cluster --id 0', /add --data \/srv\/server-0/);
  await assertRefused(machine, 'kvraft install /srv/bundle.tar --id 0', /which an archive cannot refer to/);
  await assertRefused(
    machine,
    'kvraft install /srv/other --id 0 --data /srv/server-0',
    /--data must be the data/,
  );
  const install = 'kvraft install /srv/cluster --id 0 --data /srv/server-0';
  assert.match(
    await machine.run(`${install}; ${install}; cd /srv/cluster; kvraft get job`),
    /up to date and running\n1$/,
  );

  await machine.run(`cd /root; kvraft init --secure ${HOST}`);
  for (const command of [SECURE, 'kvraft install /srv/other --id 0'])
    await assertRefused(machine, command, /has another secret/);
  await machine.run(
    'cd /srv; cat cluster/cluster-secret >> other/cluster-secret; kvraft install other --id 0',
  );
  assert.equal(
    await machine.run('stat -c %a /etc/kvraft'),
    '750\n',
    'the sticky bit keeps root from editing the secret',
  );
});

test('a unit gets a program that it can run, and root owns what it edits', { skip }, async () => {
  await using site = new Site('10.0.0.1');
  const machine = await site.boot(HOST);
  const nvm = '/home/ada/.nvm/bin';
  await machine.run(
    `cd /root; kvraft init --secure ${HOST}; mkdir -p ${nvm}; mv /usr/local/bin/kvraft ${nvm}`,
  );
  const command = `PATH=${nvm}:$PATH ${SECURE}`;
  await assertRefused(
    machine,
    command,
    /kvraft is not on systemd's path[^]*npm install -g --prefix \/usr\/local/,
  );
  await machine.run(`ln -s ${nvm}/kvraft /usr/local/bin`);
  await assertRefused(machine, command, /units cannot see \/home\/ada/);
  const replaceWith = (script: string, mode: number): Promise<string> =>
    machine.run(
      `cd /usr/local/bin; rm kvraft; printf '#!/bin/sh\\n${script}\\n' > kvraft; chmod ${mode} kvraft`,
    );
  await replaceWith('echo 0.1.0', 700);
  await assertRefused(machine, command, /fails for a user other than root/);
  await replaceWith('echo 0.1.0', 755);
  await assertRefused(machine, command, /has version 0.1.0/);

  // As under a sudo whose secure_path lacks /usr/local/bin.
  await machine.run(`mv ${nvm}/kvraft /usr/local/bin
    PATH=/usr/bin /usr/local/bin/node /opt/build-0/bin/command.js install /root/kvraft-cluster/server-0`);
  // With fs.protected_regular=2, root cannot open another user's file in this directory for writing.
  const owner = 'stat -c %U /etc/kvraft/config.json';
  assert.equal(await machine.run(owner), 'root\n');
  await machine.run(
    `cd /etc/kvraft; chown kvraft config.json; chmod 600 config.json; touch .restart-needed; kvraft install`,
  );
  assert.equal(await machine.run(owner), 'root\n');
  const asServer = 'setpriv --reuid=kvraft --regid=kvraft --clear-groups';
  assert.notEqual((await machine.try(`${asServer} rm -f /etc/kvraft/config.json`)).code, 0);
});
