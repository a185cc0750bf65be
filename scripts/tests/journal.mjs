// The results of the full tier on one commit, from which an interrupted run resumes. Each job has a result and its output in
// `.build/test-results/<commit>/<pass>/`.
import { execFileSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

export const git = (root, ...args) => execFileSync('git', args, { cwd: root, encoding: 'utf8' }).trim();

/** Returns the checked-out commit, or null if any file differs from it. */
export const cleanCommit = (root) =>
  git(root, 'status', '--porcelain') === '' ? git(root, 'rev-parse', 'HEAD') : null;

const INHERITED_COMMITS_MAX = 100;

export class Journal {
  #root;
  #recordedMs = performance.now();
  /** The duration of all runs that contributed results. */
  seconds = 0;

  constructor(root, commit) {
    this.#root = root;
    this.commit = commit;
    this.directory = join(root, '.build', 'test-results', commit);
  }

  /** Also discards the results of other commits, which a resumed run would inherit. */
  clear() {
    rmSync(dirname(this.directory), { recursive: true, force: true });
  }

  /**
   * Gives each job without a result its latest one from an earlier commit, even a failure, unless `isAffected(job, changes)`
   * for the files that have changed since then.
   */
  inherit(jobs, isAffected) {
    const history = git(this.#root, 'rev-list', `--max-count=${INHERITED_COMMITS_MAX}`, this.commit)
      .split('\n')
      .map((commit) => new Journal(this.#root, commit))
      .filter(({ directory }) => existsSync(directory));
    const latest = (job) => history.find((journal) => existsSync(`${journal.#path(job)}.json`));
    for (const [earlier, ownJobs] of Map.groupBy(jobs, latest)) {
      if (earlier === undefined || earlier.commit === this.commit) continue;
      const diff = (filter) =>
        git(
          this.#root,
          'diff',
          '--name-only',
          '--no-renames',
          `--diff-filter=${filter}`,
          earlier.commit,
          this.commit,
        );
      // A file that was added or removed can change what the jobs consist of.
      if (diff('m') !== '') continue;
      const changes = diff('M').split('\n').filter(Boolean);
      for (const job of ownJobs.filter((each) => !isAffected(each, changes)))
        for (const type of ['log', 'json'])
          cpSync(`${earlier.#path(job)}.${type}`, `${this.#path(job)}.${type}`);
    }
  }

  find(job) {
    const file = `${this.#path(job)}.json`;
    if (!existsSync(file)) return undefined;
    const result = JSON.parse(readFileSync(file, 'utf8'));
    this.seconds += result.secondsSincePrevious;
    return result;
  }

  add(job, result, output) {
    if (cleanCommit(this.#root) !== this.commit)
      throw new Error(`the checkout changed during the run; restore commit ${this.commit} to resume`);
    const secondsSincePrevious = Math.round(performance.now() - this.#recordedMs) / 1_000;
    this.#recordedMs = performance.now();
    this.seconds += secondsSincePrevious;
    const path = this.#path(job);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(`${path}.log`, output);
    writeFileSync(
      `${path}.new`,
      JSON.stringify({ ...result, commit: this.commit, secondsSincePrevious }, null, 2),
      {
        flush: true,
      },
    );
    renameSync(`${path}.new`, `${path}.json`);
  }

  #path({ pass, name }) {
    return join(this.directory, pass.name, name);
  }
}
