/** The file in which a Sentinel remembers its id and where it has seen servers. It works without one, and trusts only what they say. */
import { lstatSync, readFileSync } from 'node:fs';
import type { Logger } from '../../base/logger.ts';
import { orNull } from '../../base/or-null.ts';
import { PRIVATE_FILE } from '../../base/private-files.ts';
import { replaceFile } from '../../base/replace-file.ts';
import { messageOf } from '../../common/errors.ts';
import type { Endpoint } from '../../server/protocols/redis/cluster-view.ts';

export interface GroupHint {
  /** The address of `sentinel monitor`. */
  readonly monitored: string;
  readonly cluster: string;
  readonly servers: readonly Endpoint[];
}

export interface Hints {
  readonly id: string;
  /** By master name. */
  readonly groups: readonly (readonly [string, GroupHint])[];
}

const isValid = ({ id, groups }: Hints): boolean =>
  /^[!-~]{40}$/.test(id) &&
  groups.every(
    ([, { cluster, servers }]) =>
      typeof cluster === 'string' &&
      servers.every(({ host, port }) => typeof host === 'string' && Number.isInteger(port)),
  );

export class HintFile {
  readonly #path: string;
  readonly #logger: Logger;
  #written = '';
  #hasFailed = false;

  constructor(path: string, logger: Logger) {
    this.#path = path;
    this.#logger = logger;
  }

  /** Returns null if the file is missing or damaged, or if another user has put it into a shared directory such as /tmp. */
  read(): Hints | null {
    return orNull(() => {
      if (lstatSync(this.#path).uid !== (process.getuid?.() ?? 0)) return null;
      const hints = JSON.parse(readFileSync(this.#path, 'utf8')) as Hints;
      return isValid(hints) ? hints : null;
    });
  }

  write(hints: Hints): void {
    const text = `${JSON.stringify(hints)}\n`;
    if (text === this.#written) return;
    this.#written = text;
    try {
      replaceFile(this.#path, text, PRIVATE_FILE);
    } catch (error) {
      if (!this.#hasFailed)
        this.#logger.info(
          {},
          `after a restart, this Sentinel will know only the configured servers, because it cannot write to dir: ${messageOf(error)}`,
        );
      this.#hasFailed = true;
    }
  }
}
