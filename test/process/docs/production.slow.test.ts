/** Runs docs/production.md on machines with a real systemd. `aging.slow.test.ts` continues with its procedures. */
import assert from 'node:assert/strict';
import { mkdirSync, realpathSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { blocks } from '../../support/pages.ts';
import { platforms } from '../../support/platforms.ts';
import { programFile, whyWithout } from '../../support/programs.ts';
import { withoutBullMq } from '../../support/queue-application.ts';
import { root } from '../../support/root.ts';
import { printedSteps, procedure, section } from '../../support/site/manual.ts';
import { Site, whyNoSite } from '../../support/site/site.ts';

const application = `${blocks('js', 'docs/redis-migration.md').at(-1)}
  import { Queue } from 'bullmq';
  const queue = new Queue('mail', { connection });
  await queue.add('welcome', { to: 'ada@example.com' });
  await queue.close();`;
const skip = whyNoSite() || withoutBullMq || whyWithout('etcdctl', 'redis-server');

const WORKER = `
  const worker = new Worker('mail', async (job) => job.data.to, { connection });
  console.log(await new Promise((resolve) => worker.on('completed', (_, result) => resolve(result))));
  await worker.close();`;

const IMPORTS = `import { readFileSync } from 'node:fs'; import { Worker } from 'bullmq'; import { connect } from 'kvraft/client';`;

function createSite(own: string): Site {
  const path = [dirname(programFile('etcdctl')), dirname(realpathSync(programFile('redis-server')))];
  const site = new Site(own, { path });
  mkdirSync(join(site.home, 'node_modules'));
  symlinkSync(root, join(site.home, 'node_modules', 'kvraft'));
  symlinkSync(join(platforms, 'node_modules', 'bullmq'), join(site.home, 'node_modules', 'bullmq'));
  return site;
}

for (const [family, subnet] of [
  ['IPv4', '10.0.0.'],
  ['IPv6', 'fd00::'],
] as const)
  test(`the page gives a secure cluster with backups, over ${family}`, { skip }, async () => {
    await using site = createSite(`${subnet}1`);
    const here = (text: string): string => text.replaceAll('10.0.0.', subnet);
    const node = (source: string, user = 'app'): Promise<string> => {
      writeFileSync(join(site.home, 'program.mjs'), here(source));
      return site.run('node ~/program.mjs', `kvraft-cluster/clients/${user}`);
    };
    await Promise.all([10, 11, 12, 13, 20].map((last) => site.boot(`${subnet}${last}`)));

    const [setUp, check] = [here(procedure(/init --secure 10/)), procedure(/context add/)];
    const printed = await site.run(setUp);
    const steps = printedSteps(printed).map((step) => step.replace('<host>', `${subnet}20`));
    assert.deepEqual(steps, (setUp + check).trim().split('\n').slice(1));
    await site.run(check);
    const [server, backup] = [site.machine(`${subnet}10`), site.machine(`${subnet}20`)];
    assert.equal(await server.run('systemd-analyze verify kvraft.service 2>&1'), '');
    assert.equal(await backup.run('systemd-analyze verify kvraft-backup.service 2>&1'), '');
    const asServer = (script: string) =>
      server.try(`setpriv --reuid=kvraft --regid=kvraft --clear-groups ${script}`);
    for (const file of ['kvraft.service', 'environment'])
      assert.notEqual((await asServer(`rm -f /etc/kvraft/${file}`)).code, 0, file);

    await node(application);
    assert.equal(await node(IMPORTS + section(printed, 'BullMQ') + WORKER), 'ada@example.com\n');
    await node(
      `${IMPORTS}${section(printed, 'The typed client')} await db.put('greeting', 'hello'); await db.close();`,
    );
    assert.match(await site.run('cd /; kvraft slow-requests'), /, at server \d/);
    await site.run('kvraft cert client reports');
    await site.run(
      'kvraft get greeting --cert client.pem --key client.key --ca ca.pem',
      'kvraft-cluster/clients/reports',
    );
    const asApp = (script: string): Promise<string> => site.run(script, 'kvraft-cluster/clients/app');
    assert.equal(await asApp(section(printed, 'etcd clients')), 'greeting\nhello\n');
    const ping = section(printed, 'Other Redis clients');
    assert.equal(await asApp(ping), 'PONG\n');
    assert.match(await asApp(ping.replace('ping', 'flushall')), /^NOPERM User app .* 'flushall' command/);
    assert.match(await asApp(ping.replace(/REDISCLI_AUTH=".*"|--user app/g, '')), /^NOAUTH/);

    const settings = section(await site.run(procedure(/app add/)), 'BullMQ');
    const add =
      "const queue = new Queue('mail', { connection }); await queue.add('hi', { to: 'bob' }); await queue.close();";
    assert.equal(
      await node(`import { Queue } from 'bullmq';${IMPORTS}${settings}${add}${WORKER}`, 'mail'),
      'bob\n',
    );

    const backups = join(backup.files, 'var/lib/kvraft-backups/');
    await site.eventually(
      `kvraft restore ${backups} --prefix greeting --into restored; kvraft get restored`,
      /^hello$/,
    );

    // The commands of release 4 for a renewal and a fourth server.
    const output = await site.run(here('kvraft cert server 10.0.0.11; kvraft cert server 10.0.0.13 --new'));
    for (const step of printedSteps(output)) await site.run(step);
    await site.eventually('kvraft member list --json', /(?:"votes":true.*){4}/);
  });

test("a script that enables a bundle's own unit gets the same installation", { skip }, async () => {
  await using site = new Site('10.0.0.1');
  const machine = await site.boot('10.0.0.10');
  await site.run('kvraft init --secure 10.0.0.10; kvraft context add only kvraft-cluster');
  await site.enable('server-0', machine.address);
  await site.enable('clients/backup', machine.address, 'kvraft-backup');
  await site.eventually('kvraft put greeting hello');
  await site.eventually('ssh 10.0.0.10 kvraft backup --list /var/lib/kvraft-backups', /\d{4}-\d\d-\d\d/);
  await site.eventually('kvraft status', /ssh:\/\/10\.0\.0\.10\/var\/lib\/kvraft-backups\//);
  const [version] = /\d+/.exec(await site.run('kvraft put greeting hello')) ?? [];
  await site.eventually(
    `kvraft restore --to ${version} --prefix greeting --into restored; kvraft get restored`,
    /^hello$/,
  );
  await machine.run('systemctl stop kvraft');
  assert.match(await site.run('kvraft backup verify --timeout 1s'), /^ssh:.* is valid/);
  await machine.run('systemctl enable --now /etc/kvraft/kvraft.service');
  assert.match(await machine.run('kvraft install'), /^kvraft is up to date.*\nkvraft-backup is up to date/);
});
