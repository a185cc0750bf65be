/**
 * A real Kubernetes node: the kubelet, kube-proxy and containerd, in namespaces and control groups of their own.
 * `kubernetes-node.sh` hides the host from them.
 */
import { execFileSync, spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, copyFileSync, existsSync, mkdirSync, mkdtempSync, openSync } from 'node:fs';
import { readFileSync, writeFileSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { programFile } from './programs.ts';
import { root } from './root.ts';

export const PAUSE_IMAGE = 'localhost/pause:latest';

export interface NodeSetup {
  readonly name: string;
  /** An empty directory on a disk. */
  readonly directory: string;
  /** The command that enters the node's network namespace. */
  readonly launcher: readonly string[];
  readonly address: string;
  readonly podSubnet: string;
  readonly dnsAddress: string;
  readonly kubeconfig: string;
  /** The archives of all images, because the node cannot pull any. */
  readonly images: readonly string[];
}

export class KubernetesNode {
  readonly name: string;
  readonly address: string;
  readonly podSubnet: string;
  readonly directory: string;
  readonly #groups: readonly string[];
  readonly #process: ChildProcess;
  readonly #exit: Promise<unknown>;

  /** Starts the node in the background. It registers itself with the API server. */
  constructor(setup: NodeSetup) {
    ({ name: this.name, address: this.address, podSubnet: this.podSubnet } = setup);
    this.directory = setup.directory;
    writeConfiguration(setup);
    this.#groups = createControlGroups();
    const enterGroups = `for group in $CONTROL_GROUPS; do echo $$ > "$group/cgroup.procs"; done; exec "$@"`;
    const [file = '', ...args] = [
      ...setup.launcher,
      ...['unshare', '--mount', '--pid', '--uts', '--ipc', '--fork', '--kill-child'],
      ...['sh', '-ec', enterGroups, 'sh', 'unshare', '--cgroup'],
      ...['bash', join(root, 'test', 'support', 'kubernetes-node.sh'), setup.name, ...setup.images],
    ];
    const directories = (['containerd', 'kubelet', 'runc'] as const).map((name) =>
      dirname(programFile(name)),
    );
    const log = openSync(join(this.directory, 'node.log'), 'w');
    this.#process = spawn(file, args, {
      cwd: this.directory,
      env: {
        PATH: [...directories, '/usr/sbin', '/usr/bin', '/sbin', '/bin'].join(delimiter),
        CONTROL_GROUPS: this.#groups.join(' '),
        NODE_ADDRESS: setup.address,
      },
      stdio: ['pipe', log, log],
    });
    closeSync(log);
    this.#exit = once(this.#process, 'exit');
  }

  get isRunning(): boolean {
    return this.#process.exitCode === null && this.#process.signalCode === null;
  }

  /** The end of the log of each of the node's programs. */
  get logs(): string {
    return ['node.log', 'log/containerd.log', 'log/kube-proxy.log', 'log/kubelet.log']
      .map((file) => join(this.directory, file))
      .filter(existsSync)
      .map((file) => `${file}:\n${readFileSync(file, 'utf8').slice(-2_000)}`)
      .join('\n');
  }

  /** Kills all processes of the node at once, and removes its control groups. Its directory remains. */
  async powerOff(): Promise<void> {
    this.#process.stdin?.destroy();
    // Process 1 is reaped only after all other processes of its namespace.
    await this.#exit;
    for (const group of this.#groups.filter(existsSync))
      execFileSync('find', [group, '-depth', '-type', 'd', '-delete']);
  }
}

/** Creates a group in each hierarchy. In version 1 it is below this process's own group, whose limits then still apply. */
function createControlGroups(): string[] {
  const memberships = readFileSync('/proc/self/cgroup', 'utf8')
    .trim()
    .split('\n')
    .map((line) => line.split(':'));
  const args = ['--raw', '--noheadings', '--types=cgroup,cgroup2', '--output=TARGET,FS-OPTIONS'];
  const hierarchies = execFileSync('findmnt', args, { encoding: 'utf8' }).trim().split('\n');
  return hierarchies.map((line) => {
    const [target = '', list = ''] = line.split(' ');
    const options = list.split(',');
    const [, , own = '/'] = memberships.find(([, names]) => options.includes(names!.split(',')[0]!)) ?? [];
    const group = mkdtempSync(join(target, own, 'kvraft-node-'));
    // A new cpuset of version 1 has no processors and no memory.
    if (options.includes('cpuset'))
      for (const file of ['cpuset.cpus', 'cpuset.mems'])
        writeFileSync(join(group, file), readFileSync(join(dirname(group), file)));
    return group;
  });
}

/** Nothing here raises a limit or lowers an OOM score, so the node needs no `CAP_SYS_RESOURCE` and outranks no process of the host. */
function writeConfiguration({ directory, podSubnet, dnsAddress, kubeconfig }: NodeSetup): void {
  const write = (file: string, content: object): void =>
    writeFileSync(join(directory, file), JSON.stringify(content));
  copyFileSync(kubeconfig, join(directory, 'kubeconfig'));
  writeFileSync(
    join(directory, 'containerd.toml'),
    `version = 2
    disabled_plugins = ["io.containerd.internal.v1.opt"]
    [plugins."io.containerd.grpc.v1.cri"]
    sandbox_image = "${PAUSE_IMAGE}"
    restrict_oom_score_adj = true
    disable_apparmor = true
    cni = { bin_dir = "${programFile('cni')}", conf_dir = "${join(directory, 'cni')}" }`,
  );
  mkdirSync(join(directory, 'cni'));
  write('cni/pods.conflist', {
    cniVersion: '1.0.0',
    name: 'pods',
    plugins: [
      { type: 'ptp', ipam: { type: 'host-local', subnet: podSubnet, routes: [{ dst: '0.0.0.0/0' }] } },
    ],
  });
  write('kube-proxy.json', {
    apiVersion: 'kubeproxy.config.k8s.io/v1alpha1',
    kind: 'KubeProxyConfiguration',
    clientConnection: { kubeconfig: join(directory, 'kubeconfig') },
    mode: 'iptables',
    oomScoreAdj: 0,
    // The size of the table belongs to the host.
    conntrack: { maxPerCore: 0 },
  });
  write('kubelet.json', {
    apiVersion: 'kubelet.config.k8s.io/v1beta1',
    kind: 'KubeletConfiguration',
    // Only the cluster's private network reaches the kubelet.
    authentication: { anonymous: { enabled: true }, webhook: { enabled: false } },
    authorization: { mode: 'AlwaysAllow' },
    clusterDomain: 'cluster.local',
    clusterDNS: [dnsAddress],
    resolvConf: '',
    volumePluginDir: '/var/lib/kubelet/volume-plugins',
    protectKernelDefaults: true,
    oomScoreAdj: 0,
    maxOpenFiles: 4_096,
    failSwapOn: false,
    failCgroupV1: false,
    // The disk is the host's. However full it is, the kubelet must keep its pods and images.
    evictionHard: { 'memory.available': '100Mi' },
    imageGCHighThresholdPercent: 100,
  });
}
