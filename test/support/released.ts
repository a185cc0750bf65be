/** Builds released commits, for mixed-version tests. */
import { execFile, spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { lockDirectory, type DirectoryLock } from '#dist/storage/wal/directory-lock.js';
import { KvraftError } from '#dist/common/errors.js';
import { RELEASE } from '#dist/common/releases.js';
import { until } from './processes.ts';
import { root } from './root.ts';

/** The commit of release 2, version 0.2.0. */
export const RELEASE_2 = '732ce51f6b10d89868b537ddefd59b17edee5931';
/** The commit of release 3, version 0.3.0. */
export const RELEASE_3 = '902d3cc00a9fe853d841389a07a2bdfa82829817';
/** The commit of release 4, version 0.4.0. */
export const RELEASE_4 = 'd9ddd4d1ad15e6c66c1d22bcc07c6956ebc0e0cd';
/** The commit of release 5, version 0.5.0. */
export const RELEASE_5 = 'c2909d72b872d5f0bfc81e839dd20b04faf92d2c';
/** The commit of release 6, version 0.6.0. */
export const RELEASE_6 = 'e30beb584ad8adcaa4e6fadd3b3d2a025d43469b';

export interface Released {
  readonly release: number;
  readonly commit: string;
}

/** Every final release from `OLDEST_RELEASE` on, oldest first. Their servers and clients work with this build. */
export const finalReleases: readonly Released[] = [{ release: 6, commit: RELEASE_6 }];

/**
 * The earlier releases whose programs tests run: release 2 for the faults that the etcd tester must find, `init --secure` of
 * release 4, and servers of release 5. A test that needs only a release's manifests or chart uses `releasedDeploy`.
 */
export const retiredCommits: readonly string[] = [RELEASE_2, RELEASE_4, RELEASE_5];

/** The newest final release. Until the next one is started, it has the same cluster version as this build. */
export const newestRelease = finalReleases.at(-1)!;

/** The releases with a lower cluster version than this build's, from which an upgrade has to be finished. */
export const earlierReleases = finalReleases.filter(({ release }) => release < RELEASE);

const run = promisify(execFile);
/** Builds are cached outside the checkout and shared by all of this user's checkouts. */
const cache = join(process.env['XDG_CACHE_HOME'] || join(homedir(), '.cache'), 'kvraft', 'releases');
/** How long to wait for another process to install and build, on a busy machine. */
const TIMEOUT_MS = 15 * 60_000;

/** The reason to skip a test because the commit cannot be built here, or false. */
export function whyNotBuildable(commit: string): string | false {
  if (existsSync(buildFolder(commit))) return false;
  const { status, error } = spawnSync('git', ['-C', root, 'cat-file', '-e', `${commit}^{commit}`]);
  if (error !== undefined) return 'needs git, to build a released version from the history';
  const version = commit.slice(0, 7);
  return status === 0
    ? false
    : `needs the released commit ${version}: use a full clone, not a shallow clone or an archive`;
}

/** Returns the directory of a commit's build. The first call takes a minute or two to install and compile. */
export async function releasedBuild(commit: string): Promise<string> {
  const folder = buildFolder(commit);
  // The process that gets the lock builds. The others wait and check again.
  while (!existsSync(folder)) {
    const lock = await until(
      `the build lock of ${commit} is free`,
      () => tryLock(cacheOf(commit)),
      TIMEOUT_MS,
    );
    try {
      if (!existsSync(folder)) await make(commit, folder);
    } finally {
      lock.release();
    }
  }
  return folder;
}

/** Extracts a commit's `deploy/`, which needs no build, into a new directory in `parent`. Returns that directory. */
export async function releasedDeploy(commit: string, parent: string): Promise<string> {
  const directory = mkdtempSync(join(parent, 'released-'));
  await extract(commit, directory, 'deploy');
  return directory;
}

/** Extracts these paths of a commit, or all of its files. */
async function extract(commit: string, directory: string, ...paths: readonly string[]): Promise<void> {
  const archive = `${directory}.tar`;
  await run('git', ['-C', root, 'archive', '--format=tar', '-o', archive, commit, ...paths]);
  await run('tar', ['-xf', archive, '-C', directory]);
  rmSync(archive);
}

const cacheOf = (commit: string): string => join(cache, commit);
const buildFolder = (commit: string): string => join(cacheOf(commit), 'build');

/** Returns null while another process holds the lock. */
async function tryLock(folder: string): Promise<DirectoryLock | null> {
  try {
    return await lockDirectory(folder);
  } catch (error) {
    if (error instanceof KvraftError && error.retryable) return null;
    throw error;
  }
}

/** Builds in a temporary directory, and renames it when the build is complete. */
async function make(commit: string, folder: string): Promise<void> {
  const unfinished = `${folder}.unfinished`;
  rmSync(unfinished, { recursive: true, force: true });
  mkdirSync(unfinished);
  await extract(commit, unfinished);
  await run('npm', ['ci', '--no-audit', '--no-fund'], { cwd: unfinished });
  await run('npm', ['run', 'build'], { cwd: unfinished });
  renameSync(unfinished, folder);
}
