/** What happens to the pods of a chart or an operator: a change of the image, and then restarts and failures. */
import assert from 'node:assert/strict';
import { COMMAND_MS_MAX } from '../docker.ts';
import { until } from '../processes.ts';
import type { Deployment } from './deployment.ts';
import type { Service } from './shapes.ts';

/** A StatefulSet stops its pods from the last to the first. */
export async function restartFromZero(deployment: Deployment): Promise<void> {
  const { servers } = deployment;
  for (const server of servers.toReversed()) await deployment.remove(server);
  await deployment.down();
  await deployment.up();
}

/** Counts the steps in a key, which shows a lost write, and a server that serves other data. */
class Steps {
  readonly #deployment: Deployment;
  #count = 0;

  constructor(deployment: Deployment) {
    this.#deployment = deployment;
  }

  /** Waits until the deployment has settled, and writes to its master. Returns the master. */
  async record(): Promise<Service> {
    const deployment = this.#deployment;
    await deployment.settled();
    for (const server of deployment.servers)
      assert.equal(await deployment.ask(server, 'get steps'), String(this.#count || ''), server.name);
    const write = async (): Promise<Service | false> => {
      for (const server of deployment.servers) {
        if (!(await deployment.ask(server, 'role')).startsWith('master')) continue;
        const reply = await deployment.ask(server, 'incr steps\nwait 2 30000');
        if (/^(?:READONLY|NOREPLICAS)/.test(reply)) return false;
        assert.equal(reply, `${++this.#count} 2`);
        return server;
      }
      return false;
    };
    return until('the master accepts a write', write, COMMAND_MS_MAX);
  }

  /** Starts a pod, which must not serve other data once it is ready. An empty server closes its port briefly when it joins. */
  async restore(server: Service): Promise<void> {
    await this.#deployment.startInOrder([server]);
    const reply = await this.#deployment.ask(server, 'get steps');
    assert.match(
      reply,
      new RegExp(`^(?:${this.#count}$|MASTERDOWN|LOADING|Error|Could not connect)`),
      server.name,
    );
  }

  /** Without a volume, the data goes with the last pod, as it does with Redis. */
  notePodsGone(): void {
    if (this.#deployment.shape.servers.every(({ name, emptyDirs }) => emptyDirs?.includes(name)))
      this.#count = 0;
  }
}

/** `swap` is how the pods get the new image. `report` gets the name of each step before it begins. */
export async function runLifeCycle(
  deployment: Deployment,
  swap: 'rolling' | 'from zero',
  report: (step: string) => void,
): Promise<void> {
  const steps = new Steps(deployment);
  const fromZero = (): Promise<void> => restartFromZero(deployment).then(() => steps.notePodsGone());
  const events: Record<string, (master: Service) => Promise<void>> = {
    'a change of the image'() {
      deployment.system = 'kvraft';
      return swap === 'rolling' ? deployment.roll() : fromZero();
    },
    'a rolling restart': () => deployment.roll(),
    async 'a killed leader'(master) {
      await deployment.remove(master, 'SIGKILL');
      await steps.restore(master);
    },
    async 'a lost volume'(master) {
      await deployment.remove(master, 'SIGKILL');
      deployment.createVolume(master.name);
      await steps.restore(master);
    },
    'a restart from zero': fromZero,
  };
  let master = await steps.record();
  for (const [name, event] of Object.entries(events)) {
    report(name);
    await event(master);
    master = await steps.record();
  }
}
