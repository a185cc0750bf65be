/** What operators do to the three servers of `examples/compose.yaml`. Each event ends with all of them running. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { copyFileSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import { COMMAND_MS_MAX, succeeded } from '../docker.ts';
import { until } from '../processes.ts';
import type { Deployment } from './deployment.ts';
import { IMAGE, type Service } from './shapes.ts';

type Three = [Service, Service, Service];

const serversOf = ({ shape }: Deployment): Three => shape.servers as Three;

/** The same container with a volume of its own, and without the name that applications use. */
const apart = (service: Service, name: string): Service => ({
  ...service,
  name,
  options: service.options.flatMap((option) =>
    option.startsWith('--network-alias')
      ? []
      : option.replace(`--volume=${service.name}:`, `--volume=${name}:`),
  ),
});

const untilReply = (
  deployment: Deployment,
  service: Service,
  command: string,
  reply: RegExp,
): Promise<unknown> =>
  until(
    `${service.name} replies ${reply}`,
    async () => reply.test(await deployment.ask(service, command)),
    COMMAND_MS_MAX,
  );

/** Waits until the server asks for the command, and runs it. */
async function settle(deployment: Deployment, service: Service, ...options: string[]): Promise<void> {
  await untilReply(deployment, service, 'dbsize', /^MASTERDOWN .*kvraft settle/);
  succeeded(await deployment.docker.container(service.name).exec(['kvraft', 'settle', '--yes', ...options]));
  await untilReply(deployment, service, 'dbsize', /^\d+$/);
}

/** Turns a running cluster into a forgotten one, of which only the volume `stray` of a replica is left. */
export async function leaveStrayReplica(deployment: Deployment): Promise<void> {
  const [primary, second, third] = serversOf(deployment);
  assert.equal(await deployment.ask(third, 'set owner staging'), 'OK');
  await deployment.down();
  renameSync(deployment.docker.volume(third.name), deployment.docker.volume('stray'));
  for (const server of [primary, second]) deployment.removeVolume(server);
}

export const operatorEvents: Record<string, (deployment: Deployment) => Promise<void>> = {
  async 'a replica of a second deployment with the same password'(deployment) {
    const stray = apart(serversOf(deployment)[2], 'stray');
    await deployment.start(stray);
    await untilReply(deployment, stray, 'get owner', /^MASTERDOWN .*another cluster.*kvraft settle/);
    await deployment.remove(stray);
  },

  async 'an empty primary that starts first, and one replica after the other'(deployment) {
    const [primary, second, third] = serversOf(deployment);
    await deployment.down();
    deployment.removeVolume(primary);
    await deployment.start(primary);
    await untilReply(deployment, primary, 'set a 1', /^MASTERDOWN .*KVRAFT_REPLICAS/);
    await deployment.start(third);
    await untilReply(deployment, primary, 'set a 1', /^MASTERDOWN .*no leader/);
    await deployment.start(second);
  },

  async 'an older copy of a volume'(deployment) {
    const [primary, second] = serversOf(deployment);
    const [volume, copy] = [deployment.docker.volume(primary.name), deployment.docker.volume('copy')];
    await deployment.remove(primary);
    execFileSync('cp', ['-a', volume, copy]);
    await deployment.start(primary);
    await deployment.settled();
    await untilReply(deployment, second, 'incr later', /^\d+$/);
    await deployment.remove(primary, 'SIGKILL');
    deployment.removeVolume(primary);
    renameSync(copy, volume);
    await deployment.start(primary);
  },

  async "Redis on the primary's volume"(deployment) {
    const [primary] = serversOf(deployment);
    const redis = apart(primary, primary.name);
    await deployment.remove(primary);
    // Redis does not start without it, because the other servers have continued.
    const command = ['kvraft', 'redis-server', '--write-back'];
    const writeBack = await deployment.docker.run(`--volume=${primary.name}:/data`, IMAGE, ...command);
    succeeded(await writeBack.main.ended(COMMAND_MS_MAX));
    deployment.system = 'original';
    await deployment.start(redis);
    deployment.system = 'kvraft';
    await untilReply(deployment, redis, 'flushall', /^OK$/);
    await deployment.remove(redis);
    await deployment.start(primary);
    await settle(deployment, primary, '--keep', 'cluster');
  },

  async 'a dump that is copied in'(deployment) {
    const [primary, second] = serversOf(deployment);
    const dumpOf = ({ name }: Service): string => join(deployment.docker.volume(name), 'dump.rdb');
    await untilReply(deployment, second, 'save', /^OK$/);
    await deployment.remove(primary);
    copyFileSync(dumpOf(second), dumpOf(primary));
    await deployment.start(primary);
    await settle(deployment, primary, '--keep', 'cluster');
  },

  async 'scaling up and down'(deployment) {
    const fourth = apart(serversOf(deployment)[2], 'redis-4');
    await deployment.start(fourth);
    await untilReply(deployment, fourth, 'dbsize', /^\d+$/);
    await deployment.remove(fourth);
  },
};
