/**
 * Stands in for the scheduler, the volume provisioner, DNS and the kubelet, without a container engine. Each
 * pod's command runs as a process, with the arguments, variables and files that its spec and the image give
 * it. Mount paths are rewritten to directories of the pod, and each pod binds its own loopback address.
 * Security contexts, resource limits and network policies have no effect, DNS has no cache, and all probes
 * stop once a pod is ready. `kubernetes-cluster.ts` has real nodes, which are slower.
 */
import assert from 'node:assert/strict';
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { get as getPlain, type IncomingMessage } from 'node:http';
import { get as getSecure } from 'node:https';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import type { KubernetesApi } from './kubernetes-api.ts';
import { executableOf, until } from './processes.ts';
import { root } from './root.ts';

const TIMEOUT_MS = 120_000;
const RETRY_MS = 500;
const SCRIPT_RETRY_MS = 5_000;

interface Metadata {
  readonly name: string;
  readonly namespace: string;
  readonly uid: string;
  readonly deletionTimestamp?: string;
  readonly deletionGracePeriodSeconds?: number;
  readonly labels: Readonly<Record<string, string>>;
  readonly annotations?: Readonly<Record<string, string>>;
}
interface FieldRef {
  readonly fieldPath: string;
}
interface Keys {
  readonly name: string;
  readonly items?: readonly { readonly key: string; readonly path: string }[];
}
interface Source {
  readonly secret?: Keys;
  readonly configMap?: Keys;
  readonly serviceAccountToken?: { readonly path: string };
  readonly downwardAPI?: {
    readonly items: readonly { readonly path: string; readonly fieldRef: FieldRef }[];
  };
}
interface Variable {
  readonly name: string;
  readonly value?: string;
  readonly valueFrom?: {
    readonly fieldRef?: FieldRef;
    readonly secretKeyRef?: { readonly name: string; readonly key: string };
  };
}
interface Probe {
  readonly exec: { readonly command: readonly string[] };
  /** Replaces `exec`. */
  readonly httpGet?: { readonly port: string; readonly path: string; readonly scheme: string };
}
interface Container {
  readonly image: string;
  readonly command?: readonly string[];
  readonly args: readonly string[];
  readonly ports?: readonly { readonly name: string; readonly containerPort: number }[];
  readonly env?: readonly Variable[];
  readonly volumeMounts: readonly { readonly name: string; readonly mountPath: string }[];
  readonly startupProbe?: Probe;
  readonly readinessProbe?: Probe;
  readonly livenessProbe?: Probe;
}
interface PodObject {
  readonly metadata: Metadata;
  readonly spec: {
    readonly subdomain?: string;
    readonly restartPolicy: string;
    readonly serviceAccountName?: string;
    readonly containers: readonly [Container];
    readonly volumes: readonly {
      readonly name: string;
      readonly persistentVolumeClaim?: { readonly claimName: string };
      readonly projected?: { readonly sources: readonly Source[] };
    }[];
  };
}

/** A pod on the node. */
export interface RunningPod {
  readonly metadata: Metadata;
  readonly spec: PodObject['spec'];
  readonly container: Container;
  readonly ip: string;
  /** The directory behind each mount path. */
  readonly mounts: Map<string, string>;
  readonly env: Record<string, string>;
  process: ChildProcess | null;
  log: string;
  /** The output of the last readiness probe that failed, or why the volumes cannot be mounted. */
  event: string;
  isReady: boolean;
  isDeleted: boolean;
  /** `crashed` pods are not restarted. The node of a `lost` pod does nothing, and its process does not respond. */
  fault: 'crashed' | 'lost' | null;
}

/** The environment variables that the default image of a build sets. Its stage is the last, so its values win. */
export const imageVariables = (build = root): Readonly<Record<string, string>> =>
  Object.fromEntries(
    [...readFileSync(join(build, 'deploy', 'Dockerfile'), 'utf8').matchAll(/\b(KVRAFT_\w+)=(\S+)/g)].map(
      ([, name = '', value = '']) => [name, value],
    ),
  );

export class Kubelet {
  readonly #api: KubernetesApi;
  /** The port at which pods reach the API. */
  readonly #apiPort: number;
  /** The build directory of each image. */
  readonly #images: Readonly<Record<string, string>>;
  readonly #directory = mkdtempSync(join(tmpdir(), 'kvraft-kubelet-'));
  readonly #hostsFile = join(this.#directory, 'hosts.json');
  readonly #hosts: Record<string, string | undefined> = {};
  /** All pods so far, by UID. */
  readonly #pods = new Map<string, RunningPod>();
  #failure: unknown = null;

  constructor(api: KubernetesApi, images: Readonly<Record<string, string>>, apiPort = api.port) {
    this.#api = api;
    this.#apiPort = apiPort;
    this.#images = images;
    this.#watch().catch(this.#fail);
  }

  /** The pods of a namespace that have not been deleted, by name. */
  pods(namespace: string): RunningPod[] {
    return [...this.#pods.values()]
      .filter(({ metadata, isDeleted }) => metadata.namespace === namespace && !isDeleted)
      .toSorted((a, b) => a.metadata.name.localeCompare(b.metadata.name));
  }

  /** How many pods have had this name. */
  countOf(namespace: string, name: string): number {
    const all = [...this.#pods.values()];
    return all.filter(({ metadata }) => metadata.namespace === namespace && metadata.name === name).length;
  }

  /** Like `until`, but fails if the kubelet has failed, and shows the logs of the pods. */
  until<T>(what: string, probe: () => Promise<T | false | undefined> | T | false | undefined): Promise<T> {
    const checked = async (): Promise<T | false | undefined> => {
      assert.ifError(this.#failure);
      return probe();
    };
    return until(what, checked, TIMEOUT_MS).catch((error: unknown) => {
      const logs = [...this.#pods.values()]
        .slice(-6)
        .map(({ metadata, log }) => `${metadata.name}:\n${log.slice(-2_000)}`);
      throw new Error([String(error), ...logs].join('\n'));
    });
  }

  /** Runs a command in a pod, as `kubectl exec` does. */
  async exec(
    pod: RunningPod,
    ...command: readonly string[]
  ): Promise<{ code: number | null; output: string }> {
    const child = this.#spawn(pod, command);
    let output = '';
    for (const stream of [child.stdout, child.stderr])
      stream?.on('data', (chunk) => (output += String(chunk)));
    const [code] = (await once(child, 'close')) as [number | null];
    return { code, output };
  }

  /** A shell command that runs its arguments in a pod. Mount paths must be rewritten with `mounted`. */
  shellOf(pod: RunningPod): string {
    const variables = Object.entries({ ...environmentOf(pod), PATH: this.#searchPathOf(pod) });
    return `env -i ${variables.map(([name, value]) => `'${name}=${value}'`).join(' ')}`;
  }

  /** A PATH that has the image's programs. */
  #searchPathOf(pod: RunningPod): string {
    const bin = join(this.#directory, `${pod.metadata.uid}-bin`);
    const script = `#!/bin/sh\nexec '${process.execPath}' '${this.#executableOf(pod)}' "$@"\n`;
    if (mkdirSync(bin, { recursive: true }) !== undefined)
      writeFileSync(join(bin, 'kvraft'), script, { mode: 0o755 });
    return `${bin}:${dirname(process.execPath)}:/usr/bin:/bin`;
  }

  /** Takes a pod down until it is deleted, and reports it as not ready. */
  async break(pod: RunningPod, fault: 'crashed' | 'lost'): Promise<void> {
    pod.fault = fault;
    pod.process?.kill(fault === 'lost' ? 'SIGSTOP' : 'SIGKILL');
    await this.#report(pod, false);
  }

  /** Updates the files of a pod's Secrets and ConfigMaps, which a kubelet does every minute. */
  refresh(pod: RunningPod): Promise<void> {
    return this.#mount(pod);
  }

  /** Kills the pods of a namespace, and leaves their objects as they are. */
  async shutDown(namespace: string): Promise<void> {
    const pods = [...this.#pods.values()].filter(({ metadata }) => metadata.namespace === namespace);
    await Promise.all(pods.map((pod) => stop(pod, 'SIGKILL')));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#api.close();
    await Promise.all([...this.#pods.values()].map((pod) => stop(pod, 'SIGKILL')));
    rmSync(this.#directory, { recursive: true, force: true });
  }

  readonly #fail = (error: unknown): void => void (this.#failure ??= error);

  async #watch(): Promise<void> {
    for await (const event of this.#api.watch('/api/v1/pods', '0')) {
      if (event.type === 'BOOKMARK') continue;
      const object = event.object as unknown as PodObject;
      const pod = this.#pods.get(object.metadata.uid);
      if (pod === undefined) this.#run(object).catch(this.#fail);
      else if (
        !pod.isDeleted &&
        (event.type === 'DELETED' || object.metadata.deletionTimestamp !== undefined)
      )
        this.#terminate(pod, object.metadata.deletionGracePeriodSeconds ?? 0).catch(this.#fail);
    }
  }

  async #run({ metadata, spec }: PodObject): Promise<void> {
    const [container] = spec.containers;
    const ip = `127.0.1.${this.#pods.size + 1}`;
    const state = { process: null, log: '', event: '', isReady: false, isDeleted: false, fault: null };
    const pod: RunningPod = { metadata, spec, container, ip, mounts: new Map(), env: {}, ...state };
    this.#pods.set(metadata.uid, pod);
    await this.#mount(pod);
    const binding = { metadata: { name: metadata.name }, target: { kind: 'Node', name: 'node' } };
    await this.#api.call('POST', `${pathOf(metadata)}/binding`, binding);
    await this.#setVariables(pod);
    if (spec.subdomain !== undefined) {
      this.#publish(`${metadata.name}.${spec.subdomain}.${metadata.namespace}.svc`, ip);
      // The Service for clients always routes to the first pod.
      if (metadata.name.endsWith('-0'))
        this.#publish(`${metadata.labels['app']}.${metadata.namespace}.svc`, ip);
    }
    await Promise.all([this.#keepRunning(pod), this.#probe(pod)]);
  }

  async #keepRunning(pod: RunningPod): Promise<void> {
    const shouldRun = (): boolean => !pod.isDeleted && pod.fault === null;
    while (shouldRun()) {
      // The entry point is tini, which only passes on signals.
      const { command = ['tini', '--', 'kvraft'], args } = pod.container;
      const words = [...command.slice(command.indexOf('--') + 1), ...args].map((text) =>
        expand(text, pod.env),
      );
      pod.process = this.#spawn(pod, words);
      pod.process.stdout?.resume();
      pod.process.stderr?.on('data', (chunk) => (pod.log += String(chunk)));
      const [code] = (await once(pod.process, 'close')) as [number | null];
      if (code === 0 && pod.spec.restartPolicy === 'OnFailure') {
        await this.#api.ask('PATCH', `${pathOf(pod.metadata)}/status`, { status: { phase: 'Succeeded' } });
        return;
      }
      // A backup exits if it starts before its user exists. A server has no reason to exit.
      if (shouldRun() && pod.container.readinessProbe !== undefined)
        throw new Error(`${pod.metadata.name} has exited`);
      await sleep(RETRY_MS);
    }
  }

  /** Runs the probes until they have succeeded once. To save CPU time, it first waits for a leader in the log. */
  async #probe(pod: RunningPod): Promise<void> {
    const { startupProbe, readinessProbe } = pod.container;
    if (readinessProbe === undefined) return;
    const succeeds = async ({ exec, httpGet }: Probe): Promise<boolean> => {
      if (!/"leader":\d/.test(pod.log)) return false;
      if (httpGet !== undefined) return respondsTo(pod, httpGet);
      const { code, output } = await this.exec(pod, ...exec.command);
      pod.event = code === 0 ? '' : output;
      return code === 0;
    };
    // A kubelet has the opposite order, but the startup probe costs more.
    for (const probe of [readinessProbe, ...(startupProbe === undefined ? [] : [startupProbe])]) {
      const delayMs = startupProbe === undefined || probe.httpGet !== undefined ? RETRY_MS : SCRIPT_RETRY_MS;
      while (!pod.isDeleted && !(await succeeds(probe))) await sleep(delayMs);
    }
    if (!pod.isDeleted) await this.#report(pod, true);
  }

  async #report(pod: RunningPod, isReady: boolean): Promise<void> {
    // Backdate the condition, so that a rolling update does not wait for `minReadySeconds`.
    const lastTransitionTime = new Date(Date.now() - 60_000).toISOString();
    const conditions = [{ type: 'Ready', status: isReady ? 'True' : 'False', lastTransitionTime }];
    await this.#api.ask('PATCH', `${pathOf(pod.metadata)}/status`, {
      status: { phase: 'Running', conditions },
    });
    pod.isReady = isReady;
  }

  async #terminate(pod: RunningPod, graceSeconds: number): Promise<void> {
    pod.isDeleted = true;
    if (pod.fault === 'lost') return;
    // A kubelet allows two seconds even after a forced deletion.
    const killer = setTimeout(() => pod.process?.kill('SIGKILL'), Math.max(graceSeconds, 2) * 1_000);
    await stop(pod, 'SIGTERM');
    clearTimeout(killer);
    // The pod's name does not resolve until it has a successor.
    const name = `${pod.metadata.name}.${pod.spec.subdomain}.${pod.metadata.namespace}.svc`;
    if (this.#hosts[name] === pod.ip) this.#publish(name, undefined);
    const options = { gracePeriodSeconds: 0, preconditions: { uid: pod.metadata.uid } };
    await this.#api.ask('DELETE', pathOf(pod.metadata), options);
  }

  #executableOf({ container: { image } }: RunningPod): string {
    return executableOf(this.#images[image] ?? assert.fail(`unknown image ${image}`));
  }

  #spawn(pod: RunningPod, command: readonly string[]): ChildProcess {
    const [program = '', ...args] = command.map((text) => mounted(pod, text));
    return spawn(program, args, {
      cwd: '/',
      env: { ...environmentOf(pod), PATH: this.#searchPathOf(pod) },
      stdio: ['ignore', 'pipe', 'pipe'],
    });
  }

  #publish(name: string, ip: string | undefined): void {
    this.#hosts[name] = ip;
    writeFileSync(`${this.#hostsFile}.new`, JSON.stringify(this.#hosts));
    renameSync(`${this.#hostsFile}.new`, this.#hostsFile);
  }

  async #setVariables({ env, container, metadata, ip }: RunningPod): Promise<void> {
    this.#publish('localhost', '127.0.0.1');
    Object.assign(env, imageVariables(this.#images[container.image]), {
      ...{ KUBERNETES_SERVICE_HOST: '127.0.0.1', KUBERNETES_SERVICE_PORT: String(this.#apiPort) },
      ...{ HOSTNAME: metadata.name, HOME: this.#directory, POD_ADDRESS: ip },
      // For `kvraft redis-server`, this variable would move the ports that it needs on localhost.
      ...(container.command === undefined && { KVRAFT_BIND: ip }),
      NODE_OPTIONS: `--import=${pathToFileURL(join(import.meta.dirname, 'pod-network.js')).href}`,
      ...{ POD_HOSTS: this.#hostsFile, POD_DOMAIN: `${metadata.namespace}.svc` },
    });
    for (const { name, value = '', valueFrom: { fieldRef, secretKeyRef: secret } = {} } of container.env ??
      []) {
      if (fieldRef !== undefined) env[name] = fieldOf(metadata, fieldRef);
      else if (secret === undefined) env[name] = expand(value, env);
      else env[name] = valueOf(await this.#dataOf(metadata, 'secrets', secret.name), secret.key);
    }
  }

  async #mount(pod: RunningPod): Promise<void> {
    const files = new Map<string, string>();
    for (const { name, mountPath } of pod.container.volumeMounts) {
      const volume = pod.spec.volumes.find((each) => each.name === name);
      const claim = volume?.persistentVolumeClaim?.claimName;
      const id = claim === undefined ? `${pod.metadata.uid}-${name}` : await this.#bind(pod.metadata, claim);
      const directory = join(this.#directory, id);
      mkdirSync(directory, { recursive: true });
      pod.mounts.set(mountPath, directory);
      for (const source of volume?.projected?.sources ?? [])
        for (const [path, text] of await this.#filesOf(source, pod)) files.set(join(directory, path), text);
    }
    for (const [file, text] of files) {
      mkdirSync(dirname(file), { recursive: true });
      writeFileSync(`${file}.new`, mounted(pod, text), { mode: 0o440 });
      renameSync(`${file}.new`, file);
    }
  }

  /** Binds a claim once it exists, and returns the name of its volume. */
  async #bind({ namespace }: Metadata, claim: string): Promise<string> {
    const path = `/api/v1/namespaces/${namespace}/persistentvolumeclaims/${claim}`;
    const { uid } = await this.#find<{ metadata: Metadata }>(path).then(({ metadata }) => metadata);
    await this.#api.call('PATCH', path, { spec: { volumeName: `volume-${uid}` } });
    return `volume-${uid}`;
  }

  async #filesOf(source: Source, pod: RunningPod): Promise<(readonly [string, string])[]> {
    const { metadata, spec } = pod;
    const { secret, configMap, serviceAccountToken, downwardAPI } = source;
    if (downwardAPI !== undefined)
      return downwardAPI.items.map(({ path, fieldRef }) => [path, fieldOf(metadata, fieldRef)]);
    if (serviceAccountToken !== undefined) {
      const path = `/api/v1/namespaces/${metadata.namespace}/serviceaccounts/${spec.serviceAccountName}/token`;
      const boundObjectRef = { apiVersion: 'v1', kind: 'Pod', name: metadata.name, uid: metadata.uid };
      const { status } = await this.#api.call<{ status: { token: string } }>('POST', path, {
        spec: { boundObjectRef },
      });
      return [[serviceAccountToken.path, status.token]];
    }
    const { name, items } = secret ?? configMap ?? assert.fail('unknown kind of volume source');
    pod.event = `waiting for ${name}`;
    const data = await this.#dataOf(metadata, secret === undefined ? 'configmaps' : 'secrets', name);
    pod.event = '';
    return items?.map(({ key, path }) => [path, valueOf(data, key)]) ?? Object.entries(data);
  }

  async #dataOf(
    { namespace }: Metadata,
    kind: 'secrets' | 'configmaps',
    name: string,
  ): Promise<Record<string, string>> {
    const path = `/api/v1/namespaces/${namespace}/${kind}/${name}`;
    const { data } = await this.#find<{ metadata: Metadata; data: Record<string, string> }>(path);
    if (kind === 'configmaps') return data;
    return Object.fromEntries(
      Object.entries(data).map(([key, text]) => [key, Buffer.from(text, 'base64').toString()]),
    );
  }

  /** Waits until an object exists and is not being deleted. */
  #find<T extends { readonly metadata: Metadata }>(path: string): Promise<T> {
    return this.until(`${path} exists`, async () => {
      const { status, text } = await this.#api.ask('GET', path);
      const object = JSON.parse(text) as T;
      return status === 200 && object.metadata.deletionTimestamp === undefined && object;
    });
  }
}

async function stop(pod: RunningPod, signal: NodeJS.Signals): Promise<void> {
  pod.isDeleted = true;
  if (pod.process?.kill(signal) === true) await once(pod.process, 'exit');
}

/** Like a kubelet, this does not verify the certificate. */
async function respondsTo(
  { ip, container }: RunningPod,
  probe: NonNullable<Probe['httpGet']>,
): Promise<boolean> {
  const port = container.ports?.find(({ name }) => name === probe.port)?.containerPort;
  const options = { host: ip, port, path: probe.path, agent: false, rejectUnauthorized: false };
  const request = (probe.scheme === 'HTTPS' ? getSecure : getPlain)(options);
  const [response] = (await once(request, 'response').catch(() => [])) as [IncomingMessage?];
  return response?.resume().statusCode === 200;
}

const pathOf = ({ namespace, name }: Metadata): string => `/api/v1/namespaces/${namespace}/pods/${name}`;

const environmentOf = (pod: RunningPod): Record<string, string> =>
  Object.fromEntries(Object.entries(pod.env).map(([name, value]) => [name, mounted(pod, value)]));

/** Replaces the mount paths in a text with the pod's directories. The test's own files in `/tmp` stay where they are. */
export const mounted = ({ mounts }: RunningPod, text: string): string =>
  text.replaceAll(
    new RegExp(`(?<=^|[=" ])(?!/tmp/kvraft-)(${[...mounts.keys()].join('|')})(?=$|[/"'\\s])`, 'g'),
    (path) => mounts.get(path) ?? path,
  );

const expand = (text: string, env: Readonly<Record<string, string>>): string =>
  text.replaceAll(/\$\((\w+)\)/g, (_, name: string) => valueOf(env, name));

const valueOf = (data: Readonly<Record<string, string>>, key: string): string =>
  data[key] ?? assert.fail(`${key} is not defined`);

function fieldOf({ name, namespace, annotations = {} }: Metadata, { fieldPath }: FieldRef): string {
  const [, annotation] = /^metadata\.annotations\['(.*)'\]$/.exec(fieldPath) ?? [];
  if (annotation !== undefined) return valueOf(annotations, annotation);
  return valueOf({ 'metadata.name': name, 'metadata.namespace': namespace }, fieldPath);
}
