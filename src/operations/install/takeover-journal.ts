/**
 * What an unfinished takeover keeps in /etc/<unit>.takeover, where only root can write.
 *
 *     journal.json   the plan and its progress; written last, and deleted first
 *     directory/     a copy of /etc/<unit> from before, if there was one
 *     unit           a copy of the unit's file or link in /etc/systemd/system, if there was one
 */
import {
  chmodSync,
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { PRIVATE_DIRECTORY, PRIVATE_FILE } from '../../base/private-files.ts';
import { replaceFile } from '../../base/replace-file.ts';
import { syncDirectory } from '../../base/sync-directory.ts';
import type { Installation } from './installation.ts';
import { outputOf, propertiesOf, run, unitPath } from './system.ts';
import type { TakeoverPlan } from './takeover-plan.ts';

export interface Progress {
  /** From `moved` on, the new directory has the newest data. From `started` on, there is no way back. */
  readonly phase: 'planned' | 'stopped' | 'moved' | 'started';
  /** True while a failed takeover is undone. */
  readonly isReturning: boolean;
}

interface Saved extends Progress {
  readonly plan: TakeoverPlan;
  readonly wasEnabled: boolean;
}

const directoryOf = ({ directory }: Installation): string => `${directory}.takeover`;
const exists = (path: string): boolean => lstatSync(path, { throwIfNoEntry: false }) !== undefined;

export class TakeoverJournal {
  readonly #installation: Installation;
  readonly #directory: string;
  #saved: Saved;

  private constructor(installation: Installation, saved: Saved) {
    this.#installation = installation;
    this.#directory = directoryOf(installation);
    this.#saved = saved;
  }

  /** Writes nothing before `begin`. */
  static of(installation: Installation, plan: TakeoverPlan): TakeoverJournal {
    const wasEnabled = propertiesOf(installation.name)['UnitFileState'] === 'enabled';
    return new TakeoverJournal(installation, { plan, wasEnabled, phase: 'planned', isReturning: false });
  }

  /** Returns null if no takeover is unfinished. */
  static read(installation: Installation): TakeoverJournal | null {
    const file = join(directoryOf(installation), 'journal.json');
    return existsSync(file)
      ? new TakeoverJournal(installation, JSON.parse(readFileSync(file, 'utf8')) as Saved)
      : null;
  }

  get plan(): TakeoverPlan {
    return this.#saved.plan;
  }

  get progress(): Progress {
    return this.#saved;
  }

  get #link(): string {
    return unitPath(`${this.#installation.name}.service`);
  }

  begin(): void {
    const { directory } = this.#installation;
    rmSync(this.#directory, { recursive: true, force: true });
    mkdirSync(this.#directory, PRIVATE_DIRECTORY);
    if (existsSync(directory)) run('cp', '-a', `${directory}/.`, join(this.#directory, 'directory'));
    if (exists(this.#link)) run('cp', '-a', this.#link, join(this.#directory, 'unit'));
    run('sync', '-f', this.#directory);
    this.record({});
  }

  record(progress: Partial<Progress>): void {
    const saved = { ...this.#saved, ...progress };
    replaceFile(join(this.#directory, 'journal.json'), JSON.stringify(saved), PRIVATE_FILE);
    this.#saved = saved;
  }

  /** Puts the directory and the unit back as they were at `begin`. */
  restoreFiles(): void {
    const { name, directory } = this.#installation;
    const [files, unit] = [join(this.#directory, 'directory'), join(this.#directory, 'unit')];
    // This fails if the unit is not installed yet.
    outputOf('systemctl', 'disable', name);
    rmSync(this.#link, { force: true });
    if (existsSync(files)) {
      for (const each of readdirSync(directory)) rmSync(join(directory, each), { recursive: true });
      run('cp', '-a', `${files}/.`, `${directory}/`);
      // cp keeps the sticky bit of an existing directory.
      chmodSync(directory, statSync(files).mode);
    } else rmSync(directory, { recursive: true, force: true });
    if (exists(unit)) run('cp', '-a', unit, this.#link);
    run('systemctl', 'daemon-reload');
    if (this.#saved.wasEnabled) run('systemctl', 'enable', name);
    run('sync', '-f', this.#directory);
  }

  end(): void {
    rmSync(join(this.#directory, 'journal.json'));
    rmSync(this.#directory, { recursive: true });
    syncDirectory(dirname(this.#directory));
  }
}
