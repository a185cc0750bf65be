import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { StatusRow } from '#dist/server/status/status.js';
import type { Kubelet, RunningPod } from './kubelet.ts';
import type { Kubernetes } from './kubernetes.ts';

/** The controllers that the chart's objects need. */
export const chartControllers = {
  controllers: 'statefulset,deployment,job,replicaset,disruption,pvc-protection,root-ca-cert-publisher',
  'leader-elect': 'false',
};

export const clusterSecret = (): Record<string, string> => ({
  'cluster-secret': randomBytes(32).toString('base64'),
});

/** A namespace that admits only pods which meet the strictest Pod Security Standard. Disposing of it kills its pods. */
export class Namespace {
  readonly name: string;
  readonly #kubernetes: Kubernetes;
  readonly #kubelet: Kubelet;

  private constructor(name: string, kubernetes: Kubernetes, kubelet: Kubelet) {
    this.name = name;
    this.#kubernetes = kubernetes;
    this.#kubelet = kubelet;
  }

  static async create(
    { kubernetes, kubelet }: { readonly kubernetes: Kubernetes; readonly kubelet: Kubelet },
    name: string,
    secrets: Record<string, Record<string, string>> = {},
  ): Promise<Namespace> {
    const labels = { 'pod-security.kubernetes.io/enforce': 'restricted' };
    await kubernetes.api.call('POST', '/api/v1/namespaces', { metadata: { name, labels } });
    const namespace = new Namespace(name, kubernetes, kubelet);
    for (const [secret, stringData] of Object.entries(secrets))
      await kubernetes.api.call('POST', namespace.path('secrets'), {
        metadata: { name: secret },
        stringData,
      });
    return namespace;
  }

  /** The pods of servers that have not been deleted, by name. */
  get servers(): RunningPod[] {
    return this.#kubelet.pods(this.name).filter(({ container }) => container.readinessProbe !== undefined);
  }

  server(at: number): RunningPod {
    return this.servers[at] ?? assert.fail(`no server ${at} in ${this.name}`);
  }

  /** The API path of a resource of the core group. */
  path(resource: string): string {
    return `/api/v1/namespaces/${this.name}/${resource}`;
  }

  /** The UIDs of the volume claims. */
  async claims(): Promise<string[]> {
    const { items = [] } = await this.#kubernetes.api.list(this.path('persistentvolumeclaims'));
    return items.map(({ metadata }) => metadata.uid);
  }

  kubectl(...args: readonly string[]): Promise<string> {
    return this.#kubernetes.ask('--namespace', this.name, ...args);
  }

  helm(...args: readonly string[]): Promise<string> {
    return this.#kubernetes.helm('--namespace', this.name, ...args);
  }

  /** Runs a command that must succeed in the pod of a server. */
  async run(at: number, ...command: readonly string[]): Promise<string> {
    const { code, output } = await this.#kubelet.exec(this.server(at), ...command);
    assert.equal(code, 0, output);
    return output;
  }

  /** The password of a user in the pod of a server, or null if the pod has none. */
  passwordOf(user: string, at: number): string | null {
    const directory = this.server(at).mounts.get('/etc/kvraft-passwords');
    if (directory === undefined || !existsSync(join(directory, user))) return null;
    return readFileSync(join(directory, user), 'utf8');
  }

  /** Like `run`, but logs in as the user if the pod has its password. */
  async runAs(user: string, at: number, ...command: readonly string[]): Promise<string> {
    const password = this.passwordOf(user, at);
    if (password === null) return this.run(at, ...command);
    const script = `${this.#kubelet.shellOf(this.server(at))} KVRAFT_USER=${user} "$@"`;
    const args = ['-c', script, 'sh', `KVRAFT_PASSWORD=${password}`, ...command];
    return (await promisify(execFile)('sh', args)).stdout;
  }

  /** Waits until `count` pods are ready and vote, none of them `replaced`. Returns the members of the cluster. */
  settled(count: number, replaced: readonly RunningPod[] = []): Promise<number[]> {
    return this.#kubelet.until(`${count} pods in ${this.name} are ready voters`, async () => {
      const pods = this.servers;
      if (pods.length !== count || pods.some((pod) => !pod.isReady || replaced.includes(pod))) return false;
      const { items = [] } = await this.#kubernetes.api.list(this.path('pods'));
      const isAnyTerminating = items.length > this.#kubelet.pods(this.name).length;
      if (isAnyTerminating) return false;
      const { code, output } = await this.#kubelet.exec(this.server(0), 'kvraft', 'status', '--json');
      if (code !== 0) return false;
      const [row] = (JSON.parse(output) as { servers: StatusRow[] }).servers;
      const isSettled =
        row?.up === true && !row.reconfiguring && row.voters.length === count && row.learners.length === 0;
      return isSettled && row.members.toSorted((a, b) => a - b);
    });
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#kubelet.shutDown(this.name);
  }
}
