/** A Kubernetes control plane without nodes. */
import { execFile, spawn, type ChildProcess } from 'node:child_process';
import { generateKeyPairSync, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { ApiProxy } from './api-proxy.ts';
import { KubernetesApi } from './kubernetes-api.ts';
import { freePorts } from './ports.ts';
import { until } from './processes.ts';
import { programFile } from './programs.ts';

/** A network namespace for the control plane, `kubectl` and Helm. */
export interface Machine {
  readonly address: string;
  /** The command that runs its arguments in the namespace. */
  readonly launcher: readonly string[];
}

const HOST: Machine = { address: '127.0.0.1', launcher: [] };

export class Kubernetes {
  /** Direct API access, for callers for which starting `kubectl` is too slow. */
  readonly api: KubernetesApi;
  readonly #folder = mkdtempSync(join(tmpdir(), 'kvraft-kubernetes-'));
  readonly #config = join(this.#folder, 'config');
  readonly #children: ChildProcess[] = [];
  readonly #machine: Machine;
  #proxy: ApiProxy | null = null;
  #logs = '';

  private constructor(port: number, machine: Machine) {
    this.#machine = machine;
    const socket = machine === HOST ? undefined : join(this.#folder, 'api.sock');
    this.api = new KubernetesApi(port, randomBytes(16).toString('hex'), socket);
    const forwarder = join(import.meta.dirname, 'socket-forwarder.js');
    if (socket !== undefined)
      this.#spawn(process.execPath, [forwarder, socket, machine.address, String(port)]);
  }

  /** Starts `kube-apiserver` on the given etcd ports, with additional `options`, and waits until it is ready. */
  static async start(
    etcdPorts: readonly number[],
    options: Readonly<Record<string, string>> = {},
    machine = HOST,
  ): Promise<Kubernetes> {
    const [port = 0] = await freePorts(1);
    const kubernetes = new Kubernetes(port, machine);
    kubernetes.#run('kube-apiserver', { ...kubernetes.#apiOptions(etcdPorts), ...options });
    await until('the Kubernetes API is ready', () => kubernetes.isReady(), 120_000).catch(
      async (error: unknown) => {
        await kubernetes[Symbol.asyncDispose]();
        throw new Error(`${String(error)}\n${kubernetes.#logs}`);
      },
    );
    return kubernetes;
  }

  /** The IDs of the running processes. */
  get pids(): number[] {
    return this.#children.flatMap(({ pid, exitCode }) =>
      pid === undefined || exitCode !== null ? [] : [pid],
    );
  }

  /** The certificate of the API server, followed by that of its CA. */
  get caFile(): string {
    return join(this.#folder, 'certificates', 'apiserver.crt');
  }

  /** The kubeconfig of an administrator. */
  get configFile(): string {
    return this.#config;
  }

  async isReady(): Promise<boolean> {
    const answer = await this.api.ask('GET', '/readyz').catch(() => null);
    return answer?.status === 200;
  }

  /** Puts a proxy in front of the API server for `kubectl`, Helm and the controllers that start from now on. */
  async startProxy(): Promise<ApiProxy> {
    const key = readFileSync(this.caFile.replace(/crt$/, 'key'));
    this.#proxy = await ApiProxy.start(this.api.port, { cert: readFileSync(this.caFile), key });
    const config = readFileSync(this.#config, 'utf8');
    writeFileSync(this.#config, config.replace(`:${this.api.port}"`, `:${this.#proxy.port}"`));
    return this.#proxy;
  }

  /** The variables with which `kubectl` and Helm find this cluster and no other. */
  get environment(): Readonly<Record<string, string>> {
    return { HOME: this.#folder, KUBECONFIG: this.#config };
  }

  /** Starts the controller manager, which creates the pods of deployments and deletes namespaces. */
  startControllers(options: Readonly<Record<string, string>> = {}): void {
    this.#run('kube-controller-manager', {
      kubeconfig: this.#config,
      'leader-elect': 'true',
      'secure-port': '0',
      'root-ca-file': this.caFile,
      ...options,
    });
  }

  startScheduler(): void {
    this.#run('kube-scheduler', { kubeconfig: this.#config, 'leader-elect': 'false', 'secure-port': '0' });
  }

  async kubectl(
    ...args: readonly string[]
  ): Promise<{ readonly code: number | null; readonly stdout: string; readonly stderr: string }> {
    const child = this.spawnKubectl(...args);
    let stdout = '';
    let stderr = '';
    child.stdout?.setEncoding('utf8').on('data', (text: string) => (stdout += text));
    child.stderr?.setEncoding('utf8').on('data', (text: string) => (stderr += text));
    const [code] = (await once(child, 'close')) as [number | null];
    return { code, stdout, stderr };
  }

  /** Runs a `kubectl` command that must succeed, and returns its output. */
  async ask(...args: readonly string[]): Promise<string> {
    const { code, stdout, stderr } = await this.kubectl(...args);
    if (code !== 0) throw new Error(`kubectl ${args.join(' ')}: ${stderr}`);
    return stdout;
  }

  /** Runs a Helm command that must succeed, and returns its output. */
  async helm(...args: readonly string[]): Promise<string> {
    const command = this.#onMachine(programFile('helm'), args);
    return (await promisify(execFile)(...command, { env: this.environment })).stdout;
  }

  /** Applies a manifest as a user would, with all of `kubectl`'s checks. Fails on a warning too. */
  async apply(namespace: string, manifest: string): Promise<void> {
    const file = join(this.#folder, `${randomBytes(8).toString('hex')}.yaml`);
    writeFileSync(file, manifest);
    await this.ask('apply', '--warnings-as-errors', '--namespace', namespace, '--filename', file);
  }

  /** Creates the given objects. */
  async create(...items: readonly object[]): Promise<void> {
    const file = join(this.#folder, `${randomBytes(8).toString('hex')}.json`);
    writeFileSync(file, JSON.stringify({ apiVersion: 'v1', kind: 'List', items }));
    await this.ask('create', '--validate=false', '-f', file);
  }

  spawnKubectl(...args: readonly string[]): ChildProcess {
    return spawn(...this.#onMachine(programFile('kubectl'), [`--kubeconfig=${this.#config}`, ...args]), {
      env: { ...process.env, HOME: this.#folder },
      stdio: [args.includes('--stdin') ? 'pipe' : 'ignore', 'pipe', 'pipe'],
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#proxy?.close();
    for (const child of this.#children) {
      const exit = once(child, 'exit');
      if (child.kill('SIGKILL')) await exit;
    }
    rmSync(this.#folder, { recursive: true, force: true });
  }

  #apiOptions(etcdPorts: readonly number[]): Readonly<Record<string, string>> {
    const { port, token } = this.api;
    const file = (name: string, content: string): string => {
      const path = join(this.#folder, name);
      writeFileSync(path, content, { mode: 0o600 });
      return path;
    };
    const key = generateKeyPairSync('rsa', {
      modulusLength: 2048,
      publicKeyEncoding: { type: 'spki', format: 'pem' },
      privateKeyEncoding: { type: 'pkcs8', format: 'pem' },
    });
    const { address } = this.#machine;
    const server = `https://${address}:${port}`;
    const cluster = { server, 'insecure-skip-tls-verify': true };
    writeFileSync(
      this.#config,
      JSON.stringify({
        ...{ apiVersion: 'v1', kind: 'Config', 'current-context': 'test' },
        clusters: [{ name: 'test', cluster }],
        users: [{ name: 'test', user: { token } }],
        contexts: [{ name: 'test', context: { cluster: 'test', user: 'test' } }],
      }),
      { mode: 0o600 },
    );
    return {
      'etcd-servers': etcdPorts.map((port) => `http://127.0.0.1:${port}`).join(','),
      'bind-address': address,
      'advertise-address': address,
      'secure-port': String(port),
      'cert-dir': join(this.#folder, 'certificates'),
      'token-auth-file': file('tokens', `${token},test,test,"system:masters"\n`),
      'authorization-mode': 'RBAC',
      'service-account-issuer': server,
      'service-account-key-file': file('public', key.publicKey),
      'service-account-signing-key-file': file('private', key.privateKey),
      'service-cluster-ip-range': '10.0.0.0/24',
      'disable-admission-plugins': 'ServiceAccount',
    };
  }

  #run(
    program: 'kube-apiserver' | 'kube-controller-manager' | 'kube-scheduler',
    options: Readonly<Record<string, string>>,
  ): void {
    const args = Object.entries(options).map(([name, value]) => `--${name}=${value}`);
    this.#spawn(programFile(program), args);
  }

  #onMachine(file: string, args: readonly string[]): [file: string, args: string[]] {
    const [first = file, ...rest] = [...this.#machine.launcher, file, ...args];
    return [first, rest];
  }

  #spawn(file: string, args: readonly string[]): void {
    const child = spawn(...this.#onMachine(file, args), { stdio: ['ignore', 'ignore', 'pipe'] });
    child.stderr?.setEncoding('utf8').on('data', (text: string) => {
      this.#logs = (this.#logs + text).slice(-20_000);
    });
    this.#children.push(child);
  }
}
