/**
 * Runs `docker` command lines without a daemon. runc, which Docker uses too, starts each container with the entry point, user,
 * environment and volumes of its image. The containers and their host are network namespaces on a private network.
 */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { Program, type CommandResult } from './command.ts';
import { HostsFile } from './hosts-file.ts';
import type { ImageConfig, ImageStore } from './image.ts';
import { Network } from './namespaces.ts';
import { until } from './processes.ts';
import { programFile } from './programs.ts';

const HOST = '10.0.0.1';
export const COMMAND_MS_MAX = 90_000;

const list = { type: 'string', multiple: true } as const;
const OPTIONS = {
  name: { type: 'string' },
  hostname: { type: 'string' },
  network: { type: 'string' },
  'network-alias': list,
  ip: { type: 'string' },
  env: { ...list, short: 'e' },
  volume: { ...list, short: 'v' },
  publish: { ...list, short: 'p' },
  user: { type: 'string' },
  entrypoint: { type: 'string' },
  'read-only': { type: 'boolean' },
  'cap-drop': list,
  'cap-add': list,
  detach: { type: 'boolean', short: 'd' },
  rm: { type: 'boolean' },
  'no-healthcheck': { type: 'boolean' },
  /** As in Podman: gives the container what systemd needs as process 1. */
  systemd: { type: 'boolean' },
} as const;

/** Splits the arguments of `docker run` or `docker exec` at the image or container. */
function parse(args: readonly string[]) {
  const { tokens } = parseArgs({ args: [...args], options: OPTIONS, strict: false, tokens: true });
  const at = tokens.find(({ kind }) => kind === 'positional')?.index ?? assert.fail(args.join(' '));
  const { values } = parseArgs({ args: args.slice(0, at), options: OPTIONS });
  return { options: values, subject: args[at] ?? '', command: args.slice(at + 1) };
}

type Options = ReturnType<typeof parse>['options'];

export const bind = (source: string, destination: string, mode = 'rw') => ({
  type: 'bind',
  source,
  destination,
  options: ['rbind', mode],
});
export const system = (type: string, destination: string, ...options: string[]) => ({
  type,
  source: type,
  destination,
  options,
});

/** Docker's default capabilities that systemd uses, and those with which it creates the sandbox of a unit. */
export const SYSTEMD_CAPABILITIES =
  'CHOWN DAC_OVERRIDE FOWNER FSETID KILL MKNOD SETGID SETUID SETPCAP SYS_CHROOT AUDIT_WRITE SYS_ADMIN'
    .split(' ')
    .map((name) => `CAP_${name}`);

const DEFAULT_CAPABILITIES =
  'CHOWN DAC_OVERRIDE FOWNER FSETID KILL MKNOD SETGID SETUID SETPCAP SETFCAP SYS_CHROOT AUDIT_WRITE NET_BIND_SERVICE NET_RAW';

function capabilitiesOf({ systemd, 'cap-drop': dropped = [], 'cap-add': added = [] }: Options): string[] {
  if (systemd === true) return SYSTEMD_CAPABILITIES;
  const kept = DEFAULT_CAPABILITIES.split(' ').filter(
    (name) => !dropped.includes(name) && !dropped.includes('ALL'),
  );
  return [...kept, ...added].map((name) => `CAP_${name}`);
}

/** Resolves `<name or ID>[:<group ID>]` in a container's files. As in Docker, an unknown ID has the group of root. */
function userOf(text: string, files: string): { uid: number; gid: number } {
  const [user, group] = text.split(':');
  const [, , uid = user, gid = 0] =
    readFileSync(join(files, 'etc', 'passwd'), 'utf8')
      .split('\n')
      .map((line) => line.split(':'))
      .find(([name, , id]) => name === user || id === user) ?? [];
  assert.match(String(uid), /^\d+$/, `the image has no user ${user}`);
  return { uid: Number(uid), gid: Number(group ?? gid) };
}

export class Container {
  readonly id: string;
  readonly address: string;
  /** The container's file system, without its volumes. */
  readonly files: string;
  readonly main: Program;
  readonly #config: Pick<ImageConfig, 'Healthcheck'> | null;
  readonly #runc: (args: readonly string[], input?: string | Uint8Array) => Program;
  readonly #forwarder: Program | null;

  constructor(parts: {
    id: string;
    address: string;
    files: string;
    bundle: string;
    config: Pick<ImageConfig, 'Healthcheck'> | null;
    forwarder: Program | null;
  }) {
    ({ id: this.id, address: this.address, files: this.files } = parts);
    this.#config = parts.config;
    this.#forwarder = parts.forwarder;
    this.#runc = (args, input = '') =>
      new Program(`--root=${join(parts.bundle, 'state')}`, args, { runtime: programFile('runc'), input });
    this.main = this.#runc(['run', `--bundle=${parts.bundle}`, this.id]);
    this.main.process.on('exit', () => this.#forwarder?.process.kill());
  }

  get log(): string {
    return this.main.stdout + this.main.stderr;
  }

  get isRunning(): boolean {
    return this.main.process.exitCode === null;
  }

  exec(command: readonly string[], env: readonly string[] = [], input?: Uint8Array): Promise<CommandResult> {
    const variables = env.map((each) => `--env=${each}`);
    return this.#runc(['exec', ...variables, this.id, ...command], input).ended(COMMAND_MS_MAX);
  }

  /** Runs the image's health check once. */
  async isHealthy(): Promise<boolean> {
    const [form, ...command] = this.#config?.Healthcheck.Test ?? [];
    assert.equal(form, 'CMD');
    return (await this.exec(command)).code === 0;
  }

  healthy(): Promise<boolean> {
    return this.until('passes the health check', () => this.isHealthy());
  }

  logs(pattern: RegExp): Promise<boolean> {
    return this.until(`logs ${pattern}`, async () => pattern.test(this.log));
  }

  /** Fails with the log if the container exits first. */
  until(what: string, probe: () => Promise<boolean>): Promise<boolean> {
    const check = (): Promise<boolean> => (this.isRunning ? probe() : assert.fail('it has exited'));
    return until('the time limit', check, COMMAND_MS_MAX).catch((cause: unknown) => {
      throw new Error(`expected that the container ${what}:\n${this.log}`, { cause });
    });
  }

  /** Sends a signal to all processes. */
  async signal(signal: NodeJS.Signals): Promise<void> {
    succeeded(await this.#runc(['kill', '--all', this.id, signal]).ended());
  }

  /** Sends a signal to process 1, and returns the container's exit code. */
  async stop(signal: NodeJS.Signals): Promise<number | null> {
    const kill = async (): Promise<boolean> =>
      !this.isRunning || (await this.#runc(['kill', this.id, signal]).ended()).code === 0;
    await until('the container gets the signal', kill);
    const { code } = await this.main.ended();
    await this.#forwarder?.ended();
    return code;
  }
}

export class Docker {
  /** The working directory of commands. */
  readonly directory: string;
  readonly #store: ImageStore;
  readonly #network = new Network();
  readonly #hosts: HostsFile;
  readonly #addresses = new Map<string, string>();
  readonly #named = new Map<string, Container>();
  readonly #all: Container[] = [];
  readonly #applications: Program[] = [];
  #nextAddress = 10;

  constructor(store: ImageStore) {
    this.#store = store;
    this.directory = mkdtempSync(join(store.directory, 'host-'));
    this.#hosts = new HostsFile(join(this.directory, '.hosts'));
    this.#network.add(HOST);
  }

  /** The latest container with this name. */
  container(name: string): Container {
    return this.#named.get(name) ?? assert.fail(`no container ${name}`);
  }

  /** Runs a shell script on the host, where the published ports are. */
  shell(script: string): Promise<string> {
    return this.onHost('sh', '-ec', script);
  }

  async onHost(...command: string[]): Promise<string> {
    return succeeded(await this.#spawn(command).ended(COMMAND_MS_MAX));
  }

  /** Runs a command line that starts with `docker`, and returns its output. Throws if it fails. */
  async line(text: string): Promise<string> {
    const [program, verb, ...args] = text.replaceAll('\\\n', ' ').trim().split(/\s+/);
    assert.equal(program, 'docker');
    const { options, subject, command } = parse(args);
    if (verb === 'exec') return succeeded(await this.container(subject).exec(command, options.env));
    assert.equal(verb, 'run');
    const container = await this.run(...args);
    return options.detach === true ? '' : succeeded(await container.main.ended(COMMAND_MS_MAX));
  }

  /** Starts a container with the arguments of `docker run`. */
  async run(...args: string[]): Promise<Container> {
    return (await this.create(...args))();
  }

  /** Does the slow part of `run`, and returns the function that starts the container. */
  async create(...args: string[]): Promise<() => Container> {
    const { options, subject: image, command } = parse(args);
    const id = randomBytes(6).toString('hex');
    const { name = id, hostname = id } = options;
    const [config, files] = await Promise.all([this.#store.config(image), this.#store.mount(image)]);
    const address = this.#addressOf(/^container:(.*)/.exec(options.network ?? '')?.[1] ?? name, options);
    const bundle = mkdtempSync(join(this.directory, '.bundle-'));
    const user = userOf(options.user ?? (config.User || '0'), files);
    writeFileSync(join(files, 'etc', 'hostname'), `${hostname}\n`);
    const bounding = capabilitiesOf(options);
    const capabilities = user.uid === 0 ? bounding : [];
    const program =
      options.entrypoint === undefined
        ? [...(config.Entrypoint ?? []), ...(command.length > 0 ? command : config.Cmd)]
        : [options.entrypoint, ...command];
    const specification = {
      ociVersion: '1.0.2',
      root: { path: files, readonly: options['read-only'] === true },
      hostname,
      process: {
        user,
        args: program,
        env: [...config.Env, `HOSTNAME=${hostname}`, ...(options.env ?? [])],
        cwd: config.WorkingDir || '/',
        capabilities: { bounding, effective: capabilities, permitted: capabilities },
        noNewPrivileges: options.systemd !== true,
      },
      mounts: this.#mounts(options, config, files),
      linux: {
        namespaces: [
          ...['pid', 'ipc', 'uts', 'mount', 'cgroup'].map((type) => ({ type })),
          { type: 'network', path: this.#network.file(address) },
        ],
        readonlyPaths: ['/proc/sys', '/proc/sysrq-trigger'],
      },
    };
    writeFileSync(join(bundle, 'config.json'), JSON.stringify(specification));
    const forwarder = await this.#publish(address, options.publish ?? [], config);
    return () => {
      const container = new Container({ id, address, files, bundle, config, forwarder });
      this.#named.set(name, container);
      this.#all.push(container);
      return container;
    };
  }

  /** Does what `docker stop` does, and expects a clean exit. */
  async stop(name: string): Promise<void> {
    const container = this.container(name);
    assert.equal(await container.stop('SIGTERM'), 0, container.log);
  }

  /** Stops a container, and releases its names and its address. The next container with its name gets a new address. */
  async remove(name: string, signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    const container = this.container(name);
    await (signal === 'SIGTERM' ? this.stop(name) : container.stop(signal));
    this.#hosts.remove(container.address);
    this.#network.remove(container.address);
    this.#addresses.delete(name);
  }

  /** Gives a container another name until it is removed, as a Service of Kubernetes does once a pod is ready. */
  addAlias(name: string, alias: string): void {
    this.#hosts.addName(this.container(name).address, alias);
  }

  /** Separates a container from some others, but not from the host. Returns the function that ends the partition. */
  partition(name: string, others: readonly string[]): () => void {
    const addresses = others.map((other) => this.container(other).address);
    return this.#network.partition(this.container(name).address, addresses);
  }

  /** Starts a program of the host that resolves the containers' names, as an application in their network does. */
  application(...command: string[]): Program {
    const script = 'mount --bind "$0" /etc/hosts && exec "$@"';
    const program = this.#spawn(['unshare', '--mount', 'sh', '-c', script, this.#hosts.path, ...command]);
    this.#applications.push(program);
    return program;
  }

  /** The directory of a named volume. */
  volume(name: string): string {
    return join(this.directory, '.volumes', name);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const program of this.#applications) program[Symbol.dispose]();
    this.#hosts[Symbol.dispose]();
    await Promise.all(this.#all.map((container) => container.stop('SIGKILL')));
    this.#network[Symbol.dispose]();
  }

  #spawn(command: readonly string[]): Program {
    const [first = '', ...rest] = this.#network.on(HOST, command);
    return new Program(first, rest, { runtime: 'ip', cwd: this.directory });
  }

  #addressOf(name: string, { ip, 'network-alias': aliases = [] }: Options): string {
    let address = this.#addresses.get(name);
    if (address !== undefined) return address;
    address = ip ?? `10.0.0.${this.#nextAddress++}`;
    this.#addresses.set(name, address);
    this.#network.add(address);
    this.#hosts.add(address, [name, ...aliases]);
    return address;
  }

  #mounts({ volume = [], systemd }: Options, config: ImageConfig, files: string): object[] {
    const given = volume.map((text) => text.split(':'));
    const anonymous = Object.keys(config.Volumes ?? {})
      .filter((target) => !given.some(([, each]) => each === target))
      .map((target) => [randomBytes(6).toString('hex'), target]);
    return [
      system('proc', '/proc'),
      system('tmpfs', '/dev', 'nosuid', 'mode=755'),
      system('devpts', '/dev/pts', 'newinstance', 'ptmxmode=0666'),
      system('tmpfs', '/dev/shm'),
      system('sysfs', '/sys', 'ro'),
      system('cgroup', '/sys/fs/cgroup', systemd === true ? 'rw' : 'ro'),
      bind(this.#hosts.path, '/etc/hosts', 'ro'),
      ...[...anonymous, ...given].map(([source = '', target = '', mode]) =>
        bind(this.#source(source, join(files, target)), target, mode),
      ),
    ];
  }

  /** As in Docker, a missing path becomes a directory of root, and a new named volume is a copy of the image's directory. */
  #source(source: string, inImage: string): string {
    const isNamed = !source.includes('/');
    const path = isNamed ? this.volume(source) : resolve(this.directory, source);
    if (existsSync(path)) return path;
    mkdirSync(path, { recursive: true });
    if (isNamed && existsSync(inImage)) execFileSync('cp', ['--archive', `${inImage}/.`, path]);
    return path;
  }

  async #publish(address: string, ports: readonly string[], config: ImageConfig): Promise<Program | null> {
    if (ports.length === 0) return null;
    const pairs = ports.map((text) => text.split(':').slice(-2));
    for (const [, port] of pairs)
      assert.ok(`${port}/tcp` in config.ExposedPorts, `the image exposes ${port}`);
    const script = join(import.meta.dirname, 'port-forwarder.js');
    const forwarder = this.#spawn([
      process.execPath,
      script,
      address,
      ...pairs.map((pair) => pair.join(':')),
    ]);
    await until('the ports are published', async () => forwarder.stdout !== '');
    return forwarder;
  }
}

export function succeeded({ code, stdout, stderr }: CommandResult): string {
  assert.equal(code, 0, stdout + stderr);
  return stdout;
}
