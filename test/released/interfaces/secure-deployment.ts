import assert from 'node:assert/strict';
import {
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { readBundle } from '#dist/operations/install/bundle.js';
import { installationOf } from '#dist/operations/install/installation.js';
import { unitText } from '#dist/operations/install/units.js';
import { commandIn, kvraftIn, Program, type Surroundings } from '../../support/command.ts';
import { freePorts } from '../../support/ports.ts';
import { executableOf, STEADY, until } from '../../support/processes.ts';

const PORT = /(?<=Port": |127\.0\.0\.1:)\d+/g;
const TIMEOUT_MS = 60_000;

export const read = (file: string): string => readFileSync(file, 'utf8');
const variablesOf = (lines: readonly string[]): Record<string, string> =>
  Object.fromEntries(
    lines.filter((line) => /^\w+=/.test(line)).map((line) => line.split(/=(.*)/, 2) as [string, string]),
  );

/** A temporary directory for the output of `init --secure`, and the processes of its systemd units. */
export class Deployment {
  readonly cwd = mkdtempSync(join(tmpdir(), 'kvraft-released-'));
  readonly #programs: Program[] = [];

  /** Writes the directories of two servers, so that every request needs both of them. */
  async init(build: string): Promise<void> {
    const args = ['init', '--secure', '--sentinel', '127.0.0.1', '127.0.0.1'];
    const { code, stderr } = await new Program(executableOf(build), args, { cwd: this.cwd }).ended();
    assert.equal(code, 0, stderr);
  }

  path(name: string): string {
    return join(this.cwd, 'kvraft-cluster', name);
  }

  /** The mode of every file and directory, by its path. */
  modes(): Record<string, string> {
    const names = readdirSync(this.path(''), { recursive: true, encoding: 'utf8' });
    return Object.fromEntries(names.map((name) => [name, statSync(this.path(name)).mode.toString(8)]));
  }

  async useFreePorts(): Promise<void> {
    const written: string[] = read(this.path('server-0/config.json')).match(PORT) ?? [];
    const free = await freePorts(written.length);
    for (const name of Object.keys(this.modes()).filter((each) => /(config\.json|environment)$/.test(each))) {
      const file = this.path(name);
      writeFileSync(
        file,
        read(file).replaceAll(PORT, (port) => String(free[written.indexOf(port)])),
      );
    }
  }

  client(user: string): Surroundings {
    const cwd = this.path(`clients/${user}`);
    return { cwd, env: { HOME: this.cwd, ...variablesOf(read(join(cwd, 'environment')).split('\n')) } };
  }

  /** The unit in a server's bundle only runs `kvraft install`. Returns the one that this would install, with local paths. */
  #unitOf(name: string): string {
    const unit = read(this.path(name));
    if (!/^ExecStart=.* kvraft install %Y$/m.test(unit)) return unit;
    const bundle = readBundle(dirname(this.path(name)), undefined);
    return unitText({ ...installationOf(bundle.name), directory: '%Y' })
      .replaceAll(/=\/var\/(?:tmp|cache\/.*)$/gm, '=%S')
      .replaceAll('=/var/lib/', '=%S/')
      .replace('EnvironmentFile=-', 'EnvironmentFile=');
  }

  /** Runs the command of a unit with this build. As under systemd, it gets only the files that the unit loads. */
  async start(name: string): Promise<void> {
    const credentials = mkdtempSync(join(this.cwd, 'credentials-'));
    const unit = this.#unitOf(name)
      .replaceAll('%Y', dirname(this.path(name)))
      .replaceAll('%d', credentials)
      .replaceAll('%S', this.cwd);
    const settings = (key: string): string[] =>
      Array.from(unit.matchAll(new RegExp(`^${key}="?(.*?)"?$`, 'gm')), ([, value = '']) => value);
    for (const directory of settings('StateDirectory')) mkdirSync(join(this.cwd, directory));
    for (const [id = '', file = ''] of settings('LoadCredential').map((each) => each.split(':')))
      copyFileSync(file, join(credentials, id));
    const env = variablesOf([
      // A rotation makes the servers reconnect, which can outlast the default election timeout beside other tests.
      `KVRAFT_ELECTION_TIMEOUT_MS=${STEADY.electionTimeoutMs}`,
      `KVRAFT_DISK_STALL_MS_MAX=${STEADY.diskStallMsMax}`,
      ...settings('Environment'),
      ...settings('EnvironmentFile').flatMap((file) => read(file).split('\n')),
    ]);
    const [command = ''] = settings('ExecStart');
    const words = command
      .replaceAll(/\$\{?(\w+)\}?/g, (_, variable: string) => env[variable] ?? '')
      .split(' ');
    const [cwd = this.cwd] = settings('WorkingDirectory');
    this.#programs.push(commandIn({ cwd, env }, ...words.slice(words.indexOf('kvraft') + 1)));
  }

  /** Repeats a command of the administrator until its output matches. Fails at once if a unit exits. */
  async untilPrints(line: string, expected: RegExp): Promise<void> {
    const prints = async (): Promise<boolean> => {
      for (const { process, stderr } of this.#programs) assert.equal(process.exitCode, null, stderr);
      return expected.test((await kvraftIn(this.client('admin'), ...line.split(' '))).stdout);
    };
    await until(`kvraft ${line} prints ${expected}`, prints, TIMEOUT_MS);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const program of this.#programs) program[Symbol.dispose]();
    await Promise.all(this.#programs.map((program) => program.ended()));
    rmSync(this.cwd, { recursive: true });
  }
}
