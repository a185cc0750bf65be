/** The file in which a Sentinel remembers its id, the identity of its clusters, and where it has seen their servers. It works without one. */
import { lstatSync, readFileSync } from 'node:fs';
import type { Logger } from '../../base/logger.ts';
import { orNull } from '../../base/or-null.ts';
import { PRIVATE_FILE } from '../../base/private-files.ts';
import { replaceFile } from '../../base/replace-file.ts';
import { messageOf } from '../../common/errors.ts';
import type { Endpoint } from '../../server/protocols/redis/cluster-view.ts';
import { NO_IDENTITY, type Identity } from './choice.ts';

export interface GroupHint {
  /** The address of `sentinel monitor`. */
  readonly monitored: string;
  /** The id of a kvraft cluster, or an empty string. Release 6 knows only this. */
  readonly cluster: string;
  readonly identity?: Identity;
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
    ([, { cluster, identity = NO_IDENTITY, servers }]) =>
      [cluster, ...identity.ids, ...identity.earlier].every((each) => typeof each === 'string') &&
      [identity.ids, identity.earlier].every(Array.isArray) &&
      servers.every(({ host, port }) => typeof host === 'string' && Number.isInteger(port)),
  );

export const identityIn = (hint: GroupHint | undefined): Identity =>
  hint?.identity ?? (hint?.cluster ? { ids: [hint.cluster], earlier: [] } : NO_IDENTITY);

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
          `after a restart, this Sentinel will know only the configured servers, and not which cluster is its own, because it cannot write to dir: ${messageOf(error)}`,
        );
      this.#hasFailed = true;
    }
  }
}
