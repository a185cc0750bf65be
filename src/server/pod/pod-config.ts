import { orNull } from '../../base/or-null.ts';
import { KvraftError } from '../../common/errors.ts';
import { limits } from '../../common/limits.ts';
import type { Environment } from '../config/fields.ts';
import { saveConfig } from '../config/generated-config.ts';
import { parseConfig, readConfig, type ClusterConfig } from '../config/config.ts';

export interface PodConfigOptions {
  /** A configuration in plain JSON whose only server has the ports of all pods. */
  readonly template: object;
  /** The file to which the whole configuration is saved, for the next start and for commands that run in the pod. */
  readonly file: string;
  readonly hostOf: (ordinal: number) => string;
  readonly environment: Environment;
}

/**
 * The configuration of a pod. The template does not depend on the number of replicas, so scaling restarts no
 * pod. A server's id is the ordinal of its pod.
 */
export class PodConfig {
  readonly #options: PodConfigOptions;

  /** Throws `INVALID_CONFIG` if the template is invalid, or unsafe for pods. */
  constructor(options: PodConfigOptions) {
    this.#options = options;
    const { template, environment } = options;
    const name = 'the configuration template';
    const { servers, engine, replica } = parseConfig(JSON.stringify(template), name, { environment });
    const fault =
      servers.length > 1 || !('servers' in template)
        ? '"servers" must have exactly one entry'
        : engine !== 'raft'
          ? '"engine" must be "raft"'
          : replica.foundingWaitMs !== Infinity
            ? '"founding" must be "all", or pods that lose their volumes could bootstrap a second cluster'
            : null;
    if (fault !== null) throw new KvraftError('INVALID_CONFIG', `${name}: ${fault}`);
  }

  /** The configuration with these servers. */
  with(ids: readonly number[]): ClusterConfig {
    const { file, environment } = this.#options;
    return parseConfig(this.#textWith(ids), file, { environment });
  }

  /** Whether a server is a pod of the StatefulSet, and not one that an operator added elsewhere. */
  isPod(id: number, host: string): boolean {
    // The manifest of 0.2.0 has shorter domains.
    return id < limits.serversMax && host.split('.')[0] === this.#options.hostOf(id).split('.')[0];
  }

  /** The servers in the saved configuration, or none if it is missing or damaged. */
  savedIds(): number[] {
    const { file, environment } = this.#options;
    return orNull(() => readConfig(file, { environment }).servers.map(({ id }) => id)) ?? [];
  }

  /** Saves the configuration with these servers, unless the file is current. Throws if the disk is full. */
  save(ids: readonly number[]): void {
    saveConfig(this.#options.file, this.#textWith(ids), 0o644);
  }

  #textWith(ids: readonly number[]): string {
    const { template, hostOf } = this.#options;
    const [ports] = (template as { readonly servers: readonly object[] }).servers;
    const servers = ids.map((id) => ({ ...ports, Id: id, Hostname: hostOf(id) }));
    return `${JSON.stringify({ ...template, servers }, null, 2)}\n`;
  }
}
