// The results of the full tier on one commit, from which an interrupted run resumes. Each job has a result and its output in
// `.build/test-results/<commit>/<pass>/`.
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

export const git = (root, ...args) => execFileSync('git', args, { cwd: root, encoding: 'utf8' }).trim();

/** Returns the checked-out commit, or null if any file differs from it. */
export const cleanCommit = (root) =>
  git(root, 'status', '--porcelain') === '' ? git(root, 'rev-parse', 'HEAD') : null;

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

  clear() {
    rmSync(this.directory, { recursive: true, force: true });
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
    writeFileSync(`${path}.new`, JSON.stringify({ ...result, secondsSincePrevious }, null, 2), {
      flush: true,
    });
    renameSync(`${path}.new`, `${path}.json`);
  }

  #path({ pass, name }) {
    return join(this.directory, pass.name, name);
  }
}
