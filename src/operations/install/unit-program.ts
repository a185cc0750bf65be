/** Checks that a unit can run this version of kvraft. It has another PATH than the command, another user, and no home directories. */
import { spawnSync } from 'node:child_process';
import { existsSync, readlinkSync, realpathSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import type { FileOwner } from '../../base/replace-file.ts';
import { orNull } from '../../base/or-null.ts';
import { shellWord } from '../../base/shell-word.ts';
import { messageOf } from '../../common/errors.ts';
import { parseVariables } from '../../common/input/variables.ts';
import { packageRoot } from '../../common/package-root.ts';
import { programVersion } from '../../common/program-version.ts';
import { refused } from '../refused.ts';
import { outputOf } from './system.ts';

/** What ProtectHome= and PrivateTmp= hide. */
const HIDDEN = /^\/(?:home|root|run\/user|tmp|var\/tmp)(?:\/|$)/;
const DEFAULT_PATH = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';
const NOBODY: FileOwner = { uid: 65_534, gid: 65_534 };
const LINKS_MAX = 40;

/** The first path that a unit cannot see, on the way from this one through its links. */
export function hiddenPart(path: string, links = 0): string | undefined {
  const real = join(orNull(() => realpathSync(dirname(path))) ?? dirname(path), basename(path));
  const hidden = [path, real].find((each) => HIDDEN.test(each));
  const target = orNull(() => resolve(dirname(real), readlinkSync(real)));
  return hidden ?? (target === null || links === LINKS_MAX ? undefined : hiddenPart(target, links + 1));
}

/** `user` is null if it does not exist yet. `variables` are those of the unit, and `helpers` the other programs that it runs. */
export function checkProgram(
  user: FileOwner | null,
  variables: Readonly<Record<string, string>>,
  helpers: readonly string[] = [],
): void {
  const managers = parseVariables(outputOf('systemctl', 'show-environment') ?? '');
  const path = variables['PATH'] ?? managers['PATH'] ?? DEFAULT_PATH;
  const fault =
    whyNotFound('node', path) ?? whyNotFound('kvraft', path) ?? whyNotRunnable(user ?? NOBODY, path);
  if (fault === null) {
    const missing = helpers.map((program) => whyNotFound(program, path)).find((reason) => reason !== null);
    if (missing === undefined) return;
    throw refused(`a unit could not run kvraft, because ${missing}`);
  }
  const steps = [
    ...(whyNotFound('node', path) === null && hasSupportedNode(path)
      ? []
      : [`sudo install ${shellWord(process.execPath)} /usr/local/bin/node`]),
    `sudo env "PATH=$PATH" npm install -g --prefix /usr/local ./kvraft-${programVersion}.tgz`,
  ];
  throw refused(
    `a unit could not run kvraft, because ${fault}. Install it for all users:\n  ${steps.join('\n  ')}`,
  );
}

const hasSupportedNode = (PATH: string): boolean =>
  spawnSync('/usr/bin/env', ['node', join(packageRoot, 'bin', 'node-version.cjs')], { env: { PATH } })
    .status === 0;

function whyNotFound(program: string, path: string): string | null {
  const file = path
    .split(':')
    .map((directory) => join(directory, program))
    .find((each) => existsSync(each));
  if (file === undefined) return `${program} is not on systemd's path, ${path}`;
  const hidden = hiddenPart(file);
  return hidden === undefined ? null : `units cannot see ${hidden}`;
}

function whyNotRunnable(user: FileOwner, PATH: string): string | null {
  const { status, stdout, stderr, error } = spawnSync('/usr/bin/env', ['kvraft', '--version'], {
    ...(process.getuid?.() === 0 && user),
    cwd: '/',
    env: { PATH },
    encoding: 'utf8',
  });
  if (error !== undefined) return `it does not start (${messageOf(error)})`;
  if (status !== 0) return `it fails for a user other than root (${stderr.trim().split('\n', 1)[0]})`;
  return stdout.trim() === programVersion ? null : `systemd's path has version ${stdout.trim()}`;
}
