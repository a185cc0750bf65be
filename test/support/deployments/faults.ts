/** The faults under which Redis and kvraft are compared. Each gets the current primary, and ends with all containers running. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Deployment } from './deployment.ts';
import type { Service } from './shapes.ts';

/** Longer than a failover by the Sentinels, and than the pause that kvraft is allowed. */
const FAULT_MS = 8_000;

/** Can return the time from which a pause of the writes counts. */
type Fault = (deployment: Deployment, primary: Service) => Promise<number | void>;

export const faults: Record<string, Fault> = {
  async 'killed primary'(deployment, primary) {
    await deployment.remove(primary, 'SIGKILL');
    await sleep(FAULT_MS);
    await deployment.start(primary);
  },

  async partition({ docker, services }, primary) {
    const others = services.filter((service) => service !== primary).map(({ name }) => name);
    const heal = docker.partition(primary.name, others);
    await sleep(FAULT_MS);
    heal();
  },

  async 'lost volume'(deployment) {
    const first = deployment.servers[0]!;
    await deployment.remove(first, 'SIGKILL');
    deployment.removeVolume(first);
    await deployment.start(first);
  },

  async recreation(deployment) {
    await deployment.down();
    await deployment.up();
    return deployment.startedAtMs;
  },
};
