/**
 * Machines on a private network, each with a real systemd as process 1, and an administrator's machine that reaches them with `ssh`.
 * They share the host's /usr, read-only, and have nothing else of it.
 */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readlinkSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { Program, type CommandResult } from '../command.ts';
import { bind, Container, system, SYSTEMD_CAPABILITIES } from '../docker.ts';
import { Network, whyNoNamespaces } from '../namespaces.ts';
import { executableOf, until } from '../processes.ts';
import { programFile, whyWithout } from '../programs.ts';
import { root } from '../root.ts';

const SYSTEMD = '/lib/systemd/systemd';
const COMMAND_MS_MAX = 240_000;

export const whyNoSite = (): string | false =>
  whyNoNamespaces() || (!existsSync(SYSTEMD) && 'systemd is not installed') || whyWithout('runc');

const write = (file: string, text: string, mode = 0o644): void => {
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, text, { mode });
};

function link(target: string, path: string): void {
  rmSync(path, { force: true });
  symlinkSync(target, path);
}

export function succeeded({ code, stdout, stderr }: CommandResult, what: string): string {
  assert.equal(code, 0, `${what}\n${stdout}${stderr}`);
  return stdout;
}

export class Machine {
  readonly address: string;
  /** The host's path of the machine's root directory. */
  readonly files: string;
  readonly #local: string;
  readonly #builds: readonly string[];
  readonly #container: Container;

  constructor(site: Pick<Site, 'directory' | 'network' | 'builds'>, address: string, hasDisk: boolean) {
    const bundle = mkdtempSync(join(site.directory, 'machine-'));
    const id = `kvraft-${randomBytes(6).toString('hex')}`;
    this.address = address;
    this.files = join(bundle, 'root');
    const disk = join(bundle, 'disk');
    this.#local = join(bundle, 'local');
    this.#builds = site.builds;
    for (const directory of [
      'var/lib',
      'var/log',
      'var/cache',
      'root',
      'etc/systemd/system',
      'tmp',
      'var/tmp',
    ])
      mkdirSync(join(this.files, directory), { recursive: true });
    mkdirSync(disk);
    for (const name of ['bin', 'sbin', 'lib', 'lib64'].filter((each) => existsSync(`/${each}`)))
      symlinkSync(readlinkSync(`/${name}`), join(this.files, name));
    write(join(this.files, 'etc/passwd'), 'root:x:0:0::/root:/bin/sh\nnobody:x:65534:65534::/:/bin/false\n');
    write(join(this.files, 'etc/group'), 'root:x:0:\nnogroup:x:65534:\n');
    write(join(this.files, 'etc/hosts'), '127.0.0.1 localhost\n::1 localhost\n');
    write(join(this.files, 'etc/machine-id'), `${randomBytes(16).toString('hex')}\n`);
    write(join(this.#local, 'bin/sudo'), '#!/bin/sh\nexec "$@"\n', 0o755);
    write(join(this.#local, 'bin/node'), '');
    // As on a real machine, root can inspect the processes of other users, and a unit can have PrivateUsers=.
    const capabilities = [...SYSTEMD_CAPABILITIES, 'CAP_SYS_PTRACE', 'CAP_SETFCAP'];
    const specification = {
      ociVersion: '1.0.2',
      root: { path: this.files },
      hostname: 'machine',
      process: {
        user: { uid: 0, gid: 0 },
        // Without shared mounts, systemd cannot pass credentials to a unit.
        args: ['sh', '-c', `mount --make-rshared / && exec ${SYSTEMD} --unit=multi-user.target`],
        env: ['PATH=/usr/local/bin:/usr/bin', 'HOME=/root', 'container=other'],
        cwd: '/',
        capabilities: { bounding: capabilities, effective: capabilities, permitted: capabilities },
      },
      mounts: [
        system('proc', '/proc'),
        system('tmpfs', '/dev', 'nosuid', 'mode=755'),
        system('devpts', '/dev/pts', 'newinstance', 'ptmxmode=0666'),
        system('tmpfs', '/dev/shm'),
        system('sysfs', '/sys', 'ro'),
        system('cgroup', '/sys/fs/cgroup', 'rw'),
        bind('/usr', '/usr', 'ro'),
        bind(this.#local, '/usr/local'),
        bind(process.execPath, '/usr/local/bin/node', 'ro'),
        ...site.builds.map((build, at) => bind(build, `/opt/build-${at}`, 'ro')),
        ...(hasDisk ? [bind(disk, '/var/lib/kvraft')] : []),
      ],
      linux: {
        namespaces: [
          ...['pid', 'ipc', 'uts', 'mount', 'cgroup'].map((type) => ({ type })),
          { type: 'network', path: site.network.file(address) },
        ],
        readonlyPaths: ['/proc/sys', '/proc/sysrq-trigger'],
      },
    };
    writeFileSync(join(bundle, 'config.json'), JSON.stringify(specification));
    const runc = `${programFile('runc')} --root=${join(bundle, 'state')}`;
    write(join(site.directory, 'hosts', address), `exec ${runc} exec ${id} sh -c "$*"\n`);
    this.#container = new Container({
      id,
      address,
      files: this.files,
      bundle,
      config: null,
      forwarder: null,
    });
  }

  /** Puts a build's `kvraft` on the path, as a global installation of its package does. */
  installPackage(build: string): void {
    link(executableOf(`/opt/build-${this.#builds.indexOf(build)}`), join(this.#local, 'bin/kvraft'));
  }

  async booted(): Promise<void> {
    const isActive = async (): Promise<boolean> =>
      (await this.try('systemctl is-active multi-user.target')).code === 0;
    await this.#container.until('has booted', isActive);
  }

  try(script: string): Promise<CommandResult> {
    return this.#container.exec(['sh', '-ec', script]);
  }

  async run(script: string): Promise<string> {
    return succeeded(await this.try(script), `on ${this.address}: ${script}`);
  }

  get isRunning(): boolean {
    return this.#container.isRunning;
  }

  /** Kills all of its processes. */
  async powerOff(): Promise<void> {
    await this.#container.stop('SIGKILL');
  }
}

export class Site {
  readonly directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  /** The administrator's home and working directory. */
  readonly home = join(this.directory, 'home');
  readonly network = new Network();
  /** The checkouts that can be installed. */
  readonly builds: readonly string[];
  readonly #own: string;
  readonly #path: string;
  readonly #machines = new Map<string, Machine>();
  readonly #programs: Program[] = [];

  /** `own` is the administrator's address, and `path` has the directories of further programs for that machine. */
  constructor(
    own: string,
    { builds = [root], path = [] }: { builds?: readonly string[]; path?: readonly string[] } = {},
  ) {
    this.builds = builds;
    this.#own = own;
    const bin = join(this.directory, 'bin');
    this.#path = [bin, dirname(process.execPath), ...path, '/usr/bin', '/bin'].join(':');
    mkdirSync(this.home);
    chmodSync(this.directory, 0o755);
    write(
      join(bin, 'ssh'),
      `#!/bin/sh\nhost=$1\nshift\nexec sh "${this.directory}/hosts/$host" "$@"\n`,
      0o755,
    );
    this.installPackage(root);
    this.network.add(own);
  }

  /** Copies a directory to a machine, and enables its unit, as the manual of release 4 says. */
  async enable(directory: string, host: string, unit = 'kvraft'): Promise<void> {
    const there = `mkdir /etc/${unit} && tar -xC /etc/${unit} && systemctl enable --now /etc/${unit}/${unit}.service`;
    await this.run(`tar -cC kvraft-cluster/${directory} . | ssh ${host} '${there}'`);
  }

  /** Changes the build on the administrator's machine. */
  installPackage(build: string): void {
    link(executableOf(build), join(this.directory, 'bin', 'kvraft'));
  }

  async boot(address: string, { hasDisk = true, build = root } = {}): Promise<Machine> {
    if (!this.#machines.has(address)) this.network.add(address);
    const machine = new Machine(this, address, hasDisk);
    this.#machines.set(address, machine);
    machine.installPackage(build);
    await machine.booted();
    return machine;
  }

  machine(address: string): Machine {
    return this.#machines.get(address) ?? assert.fail(`no machine ${address}`);
  }

  /** Starts a shell script on the administrator's machine. */
  start(script: string, directory = ''): Program {
    const variables = [`PATH=${this.#path}`, `HOME=${this.home}`, 'KVRAFT_TIMEOUT=60s'];
    const args = ['env', '--ignore-environment', ...variables, 'bash', '-eo', 'pipefail', '-c', script];
    const program = new Program(`--net=${this.network.file(this.#own)}`, args, {
      runtime: 'nsenter',
      cwd: join(this.home, directory),
    });
    this.#programs.push(program);
    return program;
  }

  try(script: string, directory?: string): Promise<CommandResult> {
    return this.start(script, directory).ended(COMMAND_MS_MAX);
  }

  async run(script: string, directory?: string): Promise<string> {
    return succeeded(await this.try(script, directory), script);
  }

  /** Repeats a script until it succeeds, and its output matches. */
  async eventually(script: string, wanted = /(?:)/): Promise<string> {
    let last = '';
    const prints = async (): Promise<boolean> => {
      const { code, stdout, stderr } = await this.try(script);
      last = stdout + stderr;
      return code === 0 && wanted.test(stdout);
    };
    await until('the time limit', prints, COMMAND_MS_MAX / 2).catch(() =>
      assert.fail(`${script} does not print ${wanted}:\n${last}`),
    );
    return last;
  }

  /** The ends of the logs of all running machines. */
  async logs(): Promise<string> {
    const running = [...this.#machines.values()].filter(({ isRunning }) => isRunning);
    const journal = "journalctl --unit 'kvraft*' --lines=25 --output=cat | cut -c1-330";
    const logs = running.map(
      async (machine) => `${machine.address}:\n${(await machine.try(journal)).stdout}`,
    );
    return (await Promise.all(logs)).join('\n');
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const program of this.#programs) program[Symbol.dispose]();
    await Promise.all(Array.from(this.#machines.values(), (machine) => machine.powerOff()));
    this.network[Symbol.dispose]();
    rmSync(this.directory, { recursive: true });
  }
}
