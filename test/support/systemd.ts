/** Runs a unit's command as systemd would, for the settings that the generated units use. */
import assert from 'node:assert/strict';
import { chmodSync, chownSync, copyFileSync, mkdirSync, readFileSync, rmSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { Program } from './command.ts';

/** In systemd's range for dynamic users. */
const USER_ID = 61_184;

const valuesIn = (file: string, name: string): string[] =>
  readFileSync(file, 'utf8')
    .split('\n')
    .flatMap((line) => (line.startsWith(`${name}=`) ? line.slice(name.length + 1) : []));

/**
 * Prepares the credentials and the state directory below `machine`, which stands for the root directory. Returns a command
 * line that runs `ExecStart` without privileges, and with only the unit's variables.
 */
function unitCommand(file: string, machine: string, path: string): string[] {
  const credentials = join(machine, 'run', 'credentials', basename(file));
  const specifiers: Record<string, string> = {
    Y: dirname(file),
    d: credentials,
    S: join(machine, 'var', 'lib'),
  };
  const expand = (text: string): string =>
    text.replace(/%(.)/g, (all, letter: string) => specifiers[letter] ?? assert.fail(all));
  const values = (name: string): string[] => valuesIn(file, name);

  rmSync(credentials, { recursive: true, force: true });
  for (const directory of [credentials, ...values('StateDirectory').map((name) => expand(`%S/${name}`))]) {
    mkdirSync(directory, { recursive: true });
    chownSync(directory, USER_ID, USER_ID);
  }
  for (const [name = '', source = ''] of values('LoadCredential').map((value) => value.split(':'))) {
    copyFileSync(expand(source), join(credentials, name));
    chownSync(join(credentials, name), USER_ID, USER_ID);
    chmodSync(join(credentials, name), 0o400);
  }
  chmodSync(credentials, 0o500);

  const assignments = [
    `PATH=${path}`,
    ...values('Environment').map((value) => expand(value.replace(/^"(.*)"$/, '$1'))),
    ...values('EnvironmentFile').flatMap((each) => readFileSync(expand(each), 'utf8').trim().split('\n')),
  ];
  const variable = (name: string): string =>
    assignments.findLast((each) => each.startsWith(`${name}=`))?.slice(name.length + 1) ?? '';
  const words = values('ExecStart')
    .flatMap((line) => line.split(' '))
    .flatMap((word) =>
      /^\$\w+$/.test(word)
        ? variable(word.slice(1)).split(' ')
        : expand(word).replace(/\$\{(\w+)\}/g, (_, name: string) => variable(name)),
    );
  const user = ['setpriv', `--reuid=${USER_ID}`, `--regid=${USER_ID}`, '--clear-groups'];
  return [...user, 'env', '--ignore-environment', '--chdir=/', ...assignments, ...words];
}

/** A started unit. It restarts as its file says. */
export class Unit {
  readonly #runs: Program[] = [];
  #restart: NodeJS.Timeout | undefined;
  #isStopped = false;

  /** `enter` returns the arguments with which `ip` runs a command on the unit's machine. */
  constructor(file: string, machine: string, path: string, enter: (command: string[]) => string[]) {
    const final = valuesIn(file, 'RestartPreventExitStatus').flatMap((value) => value.split(' ').map(Number));
    const start = (): void => {
      const [first = '', ...rest] = enter(unitCommand(file, machine, path));
      const run = new Program(first, rest, { runtime: 'ip' });
      this.#runs.push(run);
      run.process.on('exit', (code) => {
        if (this.#isStopped || valuesIn(file, 'Restart')[0] !== 'always' || final.includes(code ?? -1))
          return;
        this.#restart = setTimeout(start, 1_000 * Number(valuesIn(file, 'RestartSec')[0]));
      });
    };
    start();
  }

  get log(): string {
    return this.#runs.map(({ stdout, stderr }) => stdout + stderr).join('');
  }

  async stop(signal: NodeJS.Signals): Promise<void> {
    this.#isStopped = true;
    clearTimeout(this.#restart);
    this.#runs.at(-1)?.process.kill(signal);
    await this.#runs.at(-1)?.ended();
  }
}
