/**
 * A whole Kubernetes cluster on a private network without a route out: the control plane and CoreDNS on one machine, and real
 * nodes. The nodes have local volumes. Nothing enforces network policies.
 */
import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { createServer, type AddressInfo } from 'node:net';
import { delimiter, join } from 'node:path';
import { Program } from './command.ts';
import { imageNode, ImageStore } from './image.ts';
import { KubernetesNode, PAUSE_IMAGE } from './kubernetes-node.ts';
import { Kubernetes } from './kubernetes.ts';
import { Network, whyNoNamespaces } from './namespaces.ts';
import { skipWithout } from './platforms.ts';
import { until } from './processes.ts';
import { programFile, whyWithout } from './programs.ts';
import { root } from './root.ts';

export const CONTROL_PLANE = '10.0.0.1';
const SERVICE_SUBNET = '10.96.0.0/16';
const ETCD_PORT = 2379;
const VOLUMES_PER_NODE = 8;
const TIMEOUT_MS = 300_000;

/** As in most clusters, CoreDNS caches answers and missing names for 30 seconds. No name exists outside the cluster. */
const corefile = (kubeconfig: string): string => `
cluster.local {
  kubernetes {
    kubeconfig ${kubeconfig} test
    ttl 30
  }
  cache 30
  loadbalance
}
. {
  template ANY ANY {
    rcode NXDOMAIN
  }
}`;

/** Receives sockets from its parent, and joins each to a new connection. */
const RELAY = `process.on('message', (target, socket) => stream.pipeline(socket, net.connect(target), socket, () => {}))`;

export const whyNoCluster = (): string | false =>
  whyNoNamespaces() ||
  skipWithout(imageNode) ||
  whyWithout('buildah', 'debian-bookworm.tar', 'catatonit', 'containerd', 'runc', 'cni', 'iptables') ||
  whyWithout('etcd', 'kube-apiserver', 'kube-controller-manager', 'kube-scheduler', 'coredns') ||
  whyWithout('kubelet', 'kube-proxy', 'kubectl', 'helm');

export class KubernetesCluster {
  /** On a disk, because the pods would be charged for files in memory. */
  readonly #directory = mkdtempSync('/var/tmp/kvraft-cluster-');
  /** The working directory of `shell`. */
  readonly directory = join(this.#directory, 'checkout');
  readonly #network = new Network();
  readonly #programs: Program[] = [];
  readonly #images: string[] = [];
  /** The nodes that have not been lost, by name. */
  readonly #nodes = new Map<string, KubernetesNode>();
  readonly #relays = new DisposableStack();
  #nodesCreated = 0;
  #kubernetes: Kubernetes | null = null;

  /** Starts a cluster whose nodes have these images: a target of the Dockerfile, or the default one, under each name. */
  static async start(
    nodes: number,
    images: Readonly<Record<string, 'default' | 'redis'>>,
  ): Promise<KubernetesCluster> {
    const cluster = new KubernetesCluster();
    try {
      await cluster.#buildImages(images);
      await cluster.#startControlPlane();
      await Promise.all(Array.from({ length: nodes }, () => cluster.addNode()));
      return cluster;
    } catch (error) {
      await cluster[Symbol.asyncDispose]();
      throw error;
    }
  }

  get kubernetes(): Kubernetes {
    return this.#kubernetes ?? assert.fail('the control plane has not started');
  }

  /** Starts a node with empty volumes, and waits until it is ready. */
  async addNode(): Promise<void> {
    const number = ++this.#nodesCreated;
    const [name, address, podSubnet] = [`node-${number}`, `10.0.0.${10 + number}`, `10.244.${number}.0/24`];
    const directory = join(this.#directory, name);
    mkdirSync(directory);
    this.#network.add(address);
    this.#route(CONTROL_PLANE, podSubnet, address);
    this.#route(address, SERVICE_SUBNET, CONTROL_PLANE);
    for (const other of this.#nodes.values()) {
      this.#route(address, other.podSubnet, other.address);
      this.#route(other.address, podSubnet, address);
    }
    const node = new KubernetesNode({
      ...{ name, directory, address, podSubnet, launcher: this.#launcher(address) },
      ...{ dnsAddress: CONTROL_PLANE, kubeconfig: this.kubernetes.configFile, images: this.#images },
    });
    this.#nodes.set(name, node);
    for (let at = 0; at < VOLUMES_PER_NODE; at++) await this.#addVolume(node, `${name}-${at}`);
    const isReady = async (): Promise<boolean> => {
      assert.ok(node.isRunning, `${name} has stopped`);
      const { text } = await this.kubernetes.api.ask('GET', `/api/v1/nodes/${name}`);
      return text.includes('"KubeletReady"') && !text.includes('"taints"');
    };
    await until(`${name} is ready`, isReady, TIMEOUT_MS).catch((cause: unknown) => {
      throw new Error(node.logs, { cause });
    });
  }

  /** Disconnects a node and powers it off. Its object, its pods and its volumes remain in the API. */
  async loseNode(name: string): Promise<void> {
    const node = this.#nodes.get(name) ?? assert.fail(`no node ${name}`);
    this.#nodes.delete(name);
    this.#network.remove(node.address);
    await node.powerOff();
  }

  /** Starts a program on the machine of the control plane. */
  spawn(command: readonly string[], env: Readonly<Record<string, string>> = {}): Program {
    const [runtime = '', first = '', ...rest] = [...this.#launcher(CONTROL_PLANE), ...command];
    const program = new Program(first, rest, { runtime, cwd: this.directory, env });
    this.#programs.push(program);
    return program;
  }

  /** Runs a script with `kubectl`, `helm` and the checkout's `deploy` directory. It must succeed. Returns its output. */
  async shell(script = '', variables: Readonly<Record<string, string>> = {}): Promise<string> {
    assert.notEqual(script, '');
    const PATH = [join(this.#directory, 'bin'), process.env['PATH']].join(delimiter);
    const env = { ...this.kubernetes.environment, PATH, ...variables };
    const program = this.spawn(['bash', '-e', '-o', 'pipefail', '-c', script], env);
    const { code, stdout, stderr } = await program.ended(2 * TIMEOUT_MS);
    assert.equal(code, 0, `${script}\n${stdout}${stderr}`);
    return stdout;
  }

  /** Returns a local address whose connections the first node makes to a Service, a pod or a machine. */
  async forward(host: string, port: number): Promise<{ host: string; port: number }> {
    const [node] = this.#nodes.values();
    const [launcher = '', ...args] = this.#launcher(node!.address);
    const relay = spawn(launcher, [...args, process.execPath, '--eval', RELAY], {
      stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
    });
    const server = createServer({ pauseOnConnect: true }, (socket) => relay.send({ host, port }, socket));
    this.#relays.defer(() => void relay.kill());
    await once(server.listen(0, '127.0.0.1').unref(), 'listening');
    return { host: '127.0.0.1', port: (server.address() as AddressInfo).port };
  }

  /** Like `until`, but shows the state of the pods if it fails. */
  until<T>(what: string, probe: () => Promise<T | false | undefined>): Promise<T> {
    return until(what, probe, TIMEOUT_MS).catch(async (cause: unknown) => {
      throw new Error(await this.describe(), { cause });
    });
  }

  /** The pods, the latest events and the end of each pod's log. */
  describe(): Promise<string> {
    return this.shell(`
      kubectl get pods --output=wide
      kubectl events | tail --lines=30
      for pod in $(kubectl get pods --output=name); do kubectl logs "$pod" --prefix --tail=20 2>&1 || true; done`);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#relays.dispose();
    await Promise.all([...this.#nodes.values()].map((node) => node.powerOff()));
    await this.#kubernetes?.[Symbol.asyncDispose]();
    for (const program of this.#programs) await program.ended(0);
    this.#network[Symbol.dispose]();
    rmSync(this.#directory, { recursive: true });
  }

  async #buildImages(images: Readonly<Record<string, 'default' | 'redis'>>): Promise<void> {
    await using store = new ImageStore();
    const save = async (image: string, name: string): Promise<void> => {
      const file = join(this.#directory, `image-${this.#images.length}.tar`);
      this.#images.push(file);
      await store.save(image, name, file);
    };
    await store.derive('pause', 'FROM scratch\nCOPY catatonit /\nENTRYPOINT ["/catatonit", "-P"]', {
      catatonit: readFileSync(programFile('catatonit')),
    });
    await save('pause', PAUSE_IMAGE);
    for (const [name, target] of Object.entries(images)) {
      await store.build(target === 'default' ? undefined : target);
      await save(target === 'default' ? 'kvraft' : `kvraft-${target}`, name);
    }
  }

  async #startControlPlane(): Promise<void> {
    const bin = join(this.#directory, 'bin');
    for (const directory of [bin, this.directory]) mkdirSync(directory);
    for (const name of ['kubectl', 'helm'] as const) symlinkSync(programFile(name), join(bin, name));
    symlinkSync(join(root, 'deploy'), join(this.directory, 'deploy'));

    this.#network.add(CONTROL_PLANE);
    this.spawn([programFile('etcd'), `--data-dir=${join(this.#directory, 'etcd')}`, '--unsafe-no-fsync']);
    const options = {
      'service-cluster-ip-range': SERVICE_SUBNET,
      'disable-admission-plugins': '',
      'kubelet-preferred-address-types': 'InternalIP',
    };
    const machine = { address: CONTROL_PLANE, launcher: this.#launcher(CONTROL_PLANE) };
    const kubernetes = (this.#kubernetes = await Kubernetes.start([ETCD_PORT], options, machine));
    kubernetes.startControllers({
      'leader-elect': 'false',
      'flex-volume-plugin-dir': join(this.#directory, 'flex'),
    });
    kubernetes.startScheduler();
    writeFileSync(join(this.#directory, 'Corefile'), corefile(kubernetes.configFile));
    this.spawn([programFile('coredns'), '-conf', join(this.#directory, 'Corefile')]);
    await kubernetes.api.call('POST', '/apis/storage.k8s.io/v1/storageclasses', {
      metadata: { name: 'local', annotations: { 'storageclass.kubernetes.io/is-default-class': 'true' } },
      provisioner: 'kubernetes.io/no-provisioner',
      volumeBindingMode: 'WaitForFirstConsumer',
    });
  }

  /** Like a new ext4 file system, the volume belongs to root and contains `lost+found`. */
  async #addVolume(node: KubernetesNode, name: string): Promise<void> {
    const path = join(node.directory, 'volumes', name);
    mkdirSync(path, { recursive: true, mode: 0o755 });
    mkdirSync(join(path, 'lost+found'), { mode: 0o700 });
    const matchExpressions = [{ key: 'kubernetes.io/hostname', operator: 'In', values: [node.name] }];
    await this.kubernetes.api.call('POST', '/api/v1/persistentvolumes', {
      metadata: { name },
      spec: {
        ...{ storageClassName: 'local', accessModes: ['ReadWriteOnce'], capacity: { storage: '100Gi' } },
        ...{ local: { path }, nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions }] } } },
      },
    });
  }

  #launcher(address: string): string[] {
    return ['nsenter', `--net=${this.#network.file(address)}`];
  }

  #route(machine: string, subnet: string, gateway: string): void {
    execFileSync('ip', this.#network.on(machine, ['ip', 'route', 'add', subnet, 'via', gateway]));
  }
}
