/** This build runs on the directories that a release's `init --secure` writes. A record of them would expire with its certificates. */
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
import { test } from 'node:test';
import { commandIn, kvraftIn, Program, type Surroundings } from '../support/command.ts';
import { freePorts } from '../support/ports.ts';
import { executableOf, until } from '../support/processes.ts';
import { finalReleases, releasedBuild, whyNotBuildable } from '../support/released.ts';
import { root } from '../support/root.ts';
import { lost } from './interfaces/releases.ts';

const FIRST_RELEASE_WITH_SECURE_INIT = 4;
const PORT = /(?<=Port": |127\.0\.0\.1:)\d+/g;
const TIMEOUT_MS = 60_000;

const read = (file: string): string => readFileSync(file, 'utf8');
const variablesOf = (lines: readonly string[]): Record<string, string> =>
  Object.fromEntries(
    lines.filter((line) => /^\w+=/.test(line)).map((line) => line.split(/=(.*)/, 2) as [string, string]),
  );

async function succeed(surroundings: Surroundings, line: string): Promise<string> {
  const { code, stdout, stderr } = await kvraftIn(surroundings, ...line.split(' '));
  assert.equal(code, 0, `kvraft ${line}: ${stderr}`);
  return stdout;
}

/** A temporary directory for the output of `init --secure`, and the processes of its systemd units. */
class Deployment {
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
    return { cwd, env: variablesOf(read(join(cwd, 'environment')).split('\n')) };
  }

  /** Runs the command of a unit with this build. As under systemd, it gets only the files that the unit loads. */
  start(name: string): void {
    const credentials = mkdtempSync(join(this.cwd, 'credentials-'));
    const unit = read(this.path(name))
      .replaceAll('%Y', dirname(this.path(name)))
      .replaceAll('%d', credentials)
      .replaceAll('%S', this.cwd);
    const settings = (key: string): string[] =>
      Array.from(unit.matchAll(new RegExp(`^${key}="?(.*?)"?$`, 'gm')), ([, value = '']) => value);
    for (const directory of settings('StateDirectory')) mkdirSync(join(this.cwd, directory));
    for (const [id = '', file = ''] of settings('LoadCredential').map((each) => each.split(':')))
      copyFileSync(file, join(credentials, id));
    const env = variablesOf([
      ...settings('Environment'),
      ...settings('EnvironmentFile').flatMap((file) => read(file).split('\n')),
    ]);
    const [command = ''] = settings('ExecStart');
    const words = command
      .replaceAll(/\$\{?(\w+)\}?/g, (_, variable: string) => env[variable] ?? '')
      .split(' ');
    this.#programs.push(commandIn({ cwd: this.cwd, env }, ...words.slice(words.indexOf('kvraft') + 1)));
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

for (const { release, commit } of finalReleases.filter(
  (each) => each.release >= FIRST_RELEASE_WITH_SECURE_INIT,
)) {
  const skip = whyNotBuildable(commit);

  test(`init --secure writes every file of release ${release}, with the same mode`, { skip }, async () => {
    await using released = new Deployment();
    await using today = new Deployment();
    await released.init(await releasedBuild(commit));
    await today.init(root);
    assert.deepEqual(lost(released.modes(), today.modes()), []);
  });

  test(
    `the units, credentials and certificate authority of release ${release} still work`,
    { skip },
    async () => {
      await using deployment = new Deployment();
      const { cwd } = deployment;
      await deployment.init(await releasedBuild(commit));
      await deployment.useFreePorts();

      // Server 0 keeps the certificate that the release issued, and server 1 gets one from this build.
      const [kept, replaced] = [0, 1].map((id) => read(deployment.path(`server-${id}/server.pem`)));
      await succeed({ cwd }, 'cert server 127.0.0.1');
      assert.notEqual(read(deployment.path('server-1/server.pem')), replaced);
      writeFileSync(deployment.path('server-0/server.pem'), kept!);

      deployment.start('server-0/kvraft.service');
      deployment.start('server-1/kvraft-1.service');
      await deployment.untilPrints('auth status --json', /"on":true/);
      const app = deployment.client('app');
      await succeed(app, 'put greeting hello --timeout 60s');
      assert.equal(await succeed(app, 'get greeting --timeout 60s'), 'hello');
      const flush = await kvraftIn(app, 'redis', 'FLUSHALL', '--timeout', '60s');
      assert.match(flush.stdout + flush.stderr, /no permissions/);

      deployment.start('clients/backup/kvraft-backup.service');
      await deployment.untilPrints(`backup --list ${join(cwd, 'kvraft-backups')}`, /\d{4}-\d\d-\d\d/);

      await succeed({ cwd }, 'cert client reports');
      await succeed({ cwd }, 'cert server 127.0.0.1 --new');
      assert.equal(
        read(deployment.path('server-2/cluster-secret')),
        read(deployment.path('server-0/cluster-secret')),
      );
    },
  );
}
