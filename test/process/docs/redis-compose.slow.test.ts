/** Follows docs/redis-compose.md with the real image, Prometheus and redis_exporter. */
import assert from 'node:assert/strict';
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test, type TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseEnv } from 'node:util';
import { isHealthyStatus } from '../../support/command.ts';
import { Compose } from '../../support/compose.ts';
import { assertNoLoss, underLoad } from '../../support/deployments/load.ts';
import { COMMAND_MS_MAX, Docker, succeeded } from '../../support/docker.ts';
import { baseImage, imageNode, ImageStore } from '../../support/image.ts';
import { whyNoNamespaces } from '../../support/namespaces.ts';
import { blocks } from '../../support/pages.ts';
import { skipWithout } from '../../support/platforms.ts';
import { until, useProductionTimeouts } from '../../support/processes.ts';
import { programFile, whyWithout } from '../../support/programs.ts';
import { withoutBullMq } from '../../support/queue-application.ts';
import { usedByRedis } from '../../support/redis-replicas.ts';

useProductionTimeouts();

const skip =
  whyNoNamespaces() ||
  skipWithout(imageNode) ||
  withoutBullMq ||
  whyWithout('buildah', 'runc', 'debian-bookworm.tar', 'docker-compose', 'redis-server') ||
  whyWithout('prometheus', 'prometheus-redis-exporter');

const [start, bringData, changePassword, replaceServer, undoFlush, restore, ...untested] = blocks(
  'sh',
  'docs/redis-compose.md',
);
const SERVERS = ['redis', 'redis-2', 'redis-3'];
/** The slowest alert needs a lag of two minutes for one minute. */
const ALERT_MS_MAX = 300_000;
/** Three evaluations of the rules. */
const QUIET_MS = 45_000;
/** These can be pending because the machine that runs the test is slow. */
const OF_THE_MACHINE = 'KvraftSlowDisk|KvraftServerBusy|KvraftRedis(Scripts)?Slow';

/** Has the entry point and the user of Prometheus's own image. A mount supplies the program. */
const PROMETHEUS = `FROM ${baseImage}
RUN install --directory --owner=65534 /prometheus
USER 65534
EXPOSE 9090
ENTRYPOINT ["/opt/prometheus"]
CMD ["--config.file=/etc/prometheus/prometheus.yml", "--storage.tsdb.path=/prometheus"]`;

let store: ImageStore;

before(async () => {
  if (skip) return;
  store = new ImageStore();
  await store.build('redis');
  await store.derive('prom/prometheus', PROMETHEUS);
});

after(async () => void (skip || (await store[Symbol.asyncDispose]())));

class Site {
  readonly docker = new Docker(store);
  compose!: Compose;

  get password(): string {
    return parseEnv(readFileSync(join(this.docker.directory, '.env'), 'utf8'))['REDIS_PASSWORD']!;
  }

  get endpoint() {
    return { host: 'redis-any', password: this.password };
  }

  /** Runs a block of the page, and returns the output of its last line. */
  async follow(block = ''): Promise<string> {
    let output = '';
    for (const line of block.trim().split('\n')) {
      if (line.startsWith('docker ')) this.compose ??= await this.#read();
      output = await (this.compose?.line(line) ?? this.docker.shell(line));
    }
    return output;
  }

  /** Returns the replies, separated by spaces. */
  async ask(commands: string): Promise<string> {
    const result = await this.docker
      .container('redis-2')
      .exec(['redis-cli'], [], Buffer.from(`${commands}\n`));
    return succeeded(result).trim().replaceAll('\n', ' ');
  }

  /** Requests a published port from the host. */
  curl(...args: string[]): Promise<string> {
    return this.docker.onHost('curl', '--silent', '--show-error', '--fail', ...args);
  }

  async #read(): Promise<Compose> {
    const compose = await Compose.read(this.docker, 'examples/compose.yaml');
    compose.options['prometheus'] = [`--volume=${programFile('prometheus')}:/opt/prometheus:ro`];
    return compose;
  }
}

async function onSite(t: TestContext, scenario: (site: Site) => Promise<void>): Promise<void> {
  const site = new Site();
  await using _ = site.docker;
  try {
    await site.follow(start);
    await scenario(site);
  } catch (error) {
    for (const name of site.compose?.services ?? [])
      t.diagnostic(`${name}:\n${site.docker.container(name).log.split('\n').slice(-20).join('\n')}`);
    throw error;
  }
}

/** Runs BullMQ until `action` has ended, and returns the keys of the jobs that were added before the time that it returns. */
async function jobsBefore(site: Site, queue: string, action: () => Promise<number>): Promise<string[]> {
  const script = join(import.meta.dirname, '..', '..', 'support', 'deployments', 'jobs-main.js');
  using jobs = site.docker.application(process.execPath, script, JSON.stringify(site.endpoint), queue);
  await until('jobs are added', async () => jobs.stdout.split('\n').length > 100, COMMAND_MS_MAX);
  const timeMs = await action();
  const added = [...jobs.stdout.matchAll(/^(\d+) (\S+)\n/gm)].filter(([, ms]) => Number(ms) < timeMs);
  return added.map(([, , id]) => `bull:${queue}:${id}`);
}

test('the page loses no acknowledged write, from a dump to a point in time', { skip }, (t) =>
  onSite(t, async (site) => {
    const { compose, docker } = site;
    assert.deepEqual(untested, []);
    const assertHas = async (keys: readonly string[]): Promise<void> =>
      assert.equal(
        await site.ask(`exists ${keys.join(' ')}\nselect 1\nget session\nlrange list 0 -1`),
        `${keys.length} OK ada a b`,
      );

    const original = await usedByRedis(t, 'SET kept 1; SELECT 1; SET session ada EX 86400; RPUSH list a b');
    copyFileSync(join(original.directory, 'dump.rdb'), join(docker.directory, 'dump.rdb'));
    await site.follow(bringData);
    await assertHas(['kept']);

    assertNoLoss(await underLoad(site, async () => void (await site.follow(replaceServer))), 'a lost volume');

    const oldPassword = site.password;
    const beforeChange = await jobsBefore(site, 'password', () => site.follow(changePassword).then(Date.now));
    await assertHas(beforeChange);
    assert.match(await site.ask(`auth ${oldPassword}`), /^WRONGPASS/);
    for (const port of [8100, 8101, 8102]) {
      assert.match(
        await site.curl(`--user`, `default:${site.password}`, `localhost:${port}/v1/keys/redis/0/kept`),
        /^1$/,
      );
      await assert.rejects(site.curl(`--user`, `default:${oldPassword}`, `localhost:${port}/metrics`), /401/);
    }

    const flush = async (): Promise<void> => {
      assert.equal(await site.ask('select 1\nflushdb\ndbsize'), 'OK OK 0');
      await site.follow(undoFlush);
    };
    assertNoLoss(await underLoad(site, flush), 'an undo');
    await assertHas(['kept']);

    let second = '';
    const beforeSecond = await jobsBefore(site, 'disaster', async () => {
      const timeMs = 1_000 * Math.ceil(Date.now() / 1_000);
      second = new Date(timeMs).toISOString().replace('.000', '');
      await sleep(timeMs + 1_000 - Date.now());
      assert.equal(await site.ask('set late 1'), 'OK');
      const lateMs = Date.now();
      await until(
        'the backup has the late write',
        async () => {
          const list = await compose.line('docker compose exec backup kvraft backup list /backups --json');
          return (JSON.parse(list) as { periods: { until: string }[] }).periods.some(
            (each) => Date.parse(each.until) > lateMs,
          );
        },
        COMMAND_MS_MAX,
      );
      await Promise.all(SERVERS.map((name) => compose.remove(name, 'SIGKILL')));
      return timeMs;
    });
    for (const name of SERVERS) await compose.line(`docker volume rm kvraft-redis_${name}`);
    await site.follow(restore!.replace('2026-01-30T14:11:40Z', second));
    await assertHas([...beforeChange, ...beforeSecond]);
    assert.equal(await site.ask('exists late'), '0');
    assertNoLoss(await underLoad(site, async () => undefined), 'after the restore');
    await untilHealthy(site);
  }),
);

/** The backup is current and verified, and nothing needs attention. */
async function untilHealthy({ docker }: Site): Promise<void> {
  let status = '';
  const isHealthy = async (): Promise<boolean> => {
    ({ stdout: status } = await docker.container('backup').exec(['kvraft', 'status']));
    return (/3 voters[^]*verified/.test(status) && isHealthyStatus(status)) || sleep(1_000, false);
  };
  await until('the cluster is healthy', isHealthy, COMMAND_MS_MAX).catch((cause: unknown) => {
    throw new Error(status, { cause });
  });
}

/** The conditions on which teams commonly alert with redis_exporter. */
const REDIS_ALERTS = {
  Down: 'redis_up == 0',
  NoMaster: 'absent(redis_instance_info{role="master"})',
  SeveralMasters: 'count(redis_instance_info{role="master"}) > 1',
  ReplicaDisconnected: 'count(redis_up) - 1 > sum(redis_connected_slaves)',
  LinkDown: 'redis_master_link_up == 0',
  Flapping: 'changes(redis_connected_slaves[1m]) > 1',
  NoSave: 'time() - redis_rdb_last_save_timestamp_seconds > 86400',
  SaveFails: 'redis_rdb_last_bgsave_status == 0',
  Maxmemory: 'redis_memory_used_bytes / (redis_memory_max_bytes > 0) > 0.9',
  Connections: 'redis_connected_clients / redis_config_maxclients > 0.9',
  Rejections: 'increase(redis_rejected_connections_total[1m]) > 0',
};

/** Runs redis_exporter, and a second Prometheus on port 9091 that scrapes all servers through it. */
function watchAsRedis({ docker, password }: Site): void {
  const rules = Object.entries(REDIS_ALERTS).map(([alert, expr]) => ({ alert, expr }));
  const job = {
    job_name: 'redis',
    metrics_path: '/scrape',
    static_configs: SERVERS.map((name) => ({
      targets: ['localhost:9121'],
      labels: { instance: name, __param_target: `${name}:6379` },
    })),
  };
  const config = {
    global: { scrape_interval: '5s', evaluation_interval: '5s' },
    rule_files: ['redis-alerts.json'],
    scrape_configs: [job],
  };
  writeFileSync(
    join(docker.directory, 'redis-alerts.json'),
    JSON.stringify({ groups: [{ name: 'redis', rules }] }),
  );
  writeFileSync(join(docker.directory, 'exporter.json'), JSON.stringify(config));
  docker.application(
    programFile('prometheus-redis-exporter'),
    '--redis.addr=',
    `--redis.password=${password}`,
  );
  docker.application(
    programFile('prometheus'),
    '--config.file=exporter.json',
    '--storage.tsdb.path=exporter-data',
    '--web.listen-address=:9091',
  );
}

test(
  'the alerts are quiet on a healthy cluster, and fire for a lost voter and a stale backup',
  { skip },
  (t) =>
    onSite(t, async (site) => {
      const query = async (port: number, expr: string): Promise<Record<string, string>[]> => {
        const text = await site
          .curl('--data-urlencode', `query=${expr}`, `localhost:${port}/api/v1/query`)
          .catch(() => '{}');
        const { data } = JSON.parse(text) as { data?: { result: { metric: Record<string, string> }[] } };
        return data?.result.map(({ metric }) => metric) ?? [];
      };
      const alerts = async (selector = ''): Promise<string[]> => {
        const all = await Promise.all([9090, 9091].map((port) => query(port, `ALERTS${selector}`)));
        return [...new Set(all.flat().map(({ alertname }) => alertname!))].sort();
      };
      const eventually = (what: string, probe: () => Promise<boolean>) =>
        until(what, async () => (await probe()) || sleep(2_000, false), ALERT_MS_MAX);

      await untilHealthy(site);
      assert.match(await site.curl('localhost:8100/'), /<title>kvraft/);
      watchAsRedis(site);
      const hasSamples = async (): Promise<boolean> => {
        const names = Object.values(REDIS_ALERTS).flatMap((expr) => expr.match(/redis_\w+/g) ?? []);
        const found = await Promise.all(names.map((name) => query(9091, name)));
        return (
          found.every(({ length }) => length > 0) &&
          (await query(9090, 'kvraft_backup_lag_seconds')).length === 3
        );
      };
      await eventually('both have every metric that the alerts use', hasSamples);
      /** Even a pending alert must end, because it would fire after this test. */
      const quiet = async (): Promise<void> => {
        let quietSinceMs = Date.now();
        let pending: string[] = [];
        await eventually('no alert is pending', async () => {
          assert.deepEqual(await alerts('{alertstate="firing"}'), []);
          pending = await alerts(`{alertname!~"${OF_THE_MACHINE}"}`);
          if (pending.length > 0) quietSinceMs = Date.now();
          return Date.now() - quietSinceMs > QUIET_MS;
        }).catch((cause: unknown) => {
          throw new Error(`pending: ${pending.join()}`, { cause });
        });
      };
      assertNoLoss(await underLoad(site, quiet), 'no fault');

      await Promise.all(['redis-3', 'backup'].map((name) => site.compose.remove(name, 'SIGKILL')));
      assert.equal(await site.ask('set unsaved 1'), 'OK');
      const expected = [
        'Down',
        'KvraftBackupLagging',
        'KvraftProblem',
        'KvraftServerDown',
        'ReplicaDisconnected',
      ];
      let firing: string[] = [];
      const haveFired = async (): Promise<boolean> => {
        firing = await alerts('{alertstate="firing"}');
        return expected.every((name) => firing.includes(name));
      };
      await eventually('the alerts fire', haveFired).catch(() => undefined);
      assert.deepEqual(firing, expected);
    }),
);
