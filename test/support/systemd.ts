/** Runs a unit's command as systemd would, for the settings that the generated units use. */
import assert from 'node:assert/strict';
import { chmodSync, chownSync, copyFileSync, mkdirSync, readFileSync, rmSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';

/** In systemd's range for dynamic users. */
const USER_ID = 61_184;

/**
 * Prepares the credentials and the state directory below `machine`, which stands for the root directory. Returns a command
 * line that runs `ExecStart` without privileges, and with only the unit's variables.
 */
export function unitCommand(file: string, machine: string, path: string): string[] {
  const credentials = join(machine, 'run', 'credentials', basename(file));
  const specifiers: Record<string, string> = {
    Y: dirname(file),
    d: credentials,
    S: join(machine, 'var', 'lib'),
  };
  const expand = (text: string): string =>
    text.replace(/%(.)/g, (all, letter: string) => specifiers[letter] ?? assert.fail(all));
  const lines = readFileSync(file, 'utf8').split('\n');
  const values = (name: string): string[] =>
    lines.flatMap((line) => (line.startsWith(`${name}=`) ? line.slice(name.length + 1) : []));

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
