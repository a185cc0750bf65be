/** Applies the users of the chart on the leader, and keeps clients away from a pod until they are in force. */
import { existsSync, mkdirSync, rmSync } from 'node:fs';
import { dirname } from 'node:path';
import { createFile } from '../../base/replace-file.ts';
import { generationOf } from '../../replication/raft/types.ts';
import { Identity } from '../../replication/replica/members/identity.ts';
import { nodeVfs } from '../../storage/wal/node-vfs.ts';
import type { RunningServer, UserSource } from '../runtime/setup.ts';
import { protectedModeText } from '../service/access/protected-mode.ts';

export interface ChartUsers {
  /** Whether `update` is going to enable authentication. A new cluster is closed until it has. */
  readonly isRequired: boolean;
  /** Whether a declared user's password is missing. The pod is then closed while authentication is disabled. */
  readonly lacksPassword: boolean;
  /** Called at each check while the server is the leader. */
  update(server: RunningServer): Promise<void>;
}

export class PodUsers implements UserSource {
  readonly purpose = 'update the users';
  readonly refusal = protectedModeText(
    'Set the Helm value auth.enabled',
    'set config.protectedMode=false, or the variable KVRAFT_PROTECTED_MODE=false',
  );
  readonly everyMs: number;
  readonly #declared: ChartUsers | undefined;
  readonly #directory: string;
  /** True while this pod may be a founder of a cluster that has not enabled authentication yet. */
  #isAwaited: boolean;
  /** Exists while a founder waits for authentication, so that a restart does not open the pod. */
  readonly #awaitedFile: string;
  /** As of the last check, so that requests do not read the password files. */
  #lacksPassword = false;

  /** `isNew` is true if the data directory has never belonged to a cluster. */
  constructor(declared: ChartUsers | undefined, directory: string, isNew: boolean, everyMs: number) {
    this.everyMs = everyMs;
    this.#declared = declared;
    this.#directory = directory;
    this.#awaitedFile = `${directory}.awaits-users`;
    this.#isAwaited = isNew || existsSync(this.#awaitedFile);
    this.#check();
  }

  /**
   * If all passwords are present, only founders wait: in an existing cluster, the leader may not have the declared users until a rolling
   * update has passed this pod.
   */
  whyClosed(isAuthenticationOn: boolean): string {
    this.#isAwaited &&= !isAuthenticationOn;
    if (isAuthenticationOn) return '';
    if (this.#lacksPassword) return 'cannot create the users: a password is missing from the Secret';
    return this.#isAwaited ? 'waiting for the leader to create the users: if this lasts, see its log' : '';
  }

  async apply(server: RunningServer): Promise<boolean> {
    this.#check();
    if (server.status().role === 'leader') await this.#declared?.update(server);
    return this.#declared === undefined;
  }

  #check(): void {
    const isRequired = this.#declared?.isRequired === true;
    this.#lacksPassword = isRequired && this.#declared.lacksPassword;
    this.#isAwaited &&=
      isRequired && generationOf(Identity.peek(nodeVfs, this.#directory)?.member ?? 0) === 0;
    if (!this.#isAwaited) rmSync(this.#awaitedFile, { force: true });
    else if (!existsSync(this.#awaitedFile)) {
      mkdirSync(dirname(this.#awaitedFile), { recursive: true });
      createFile(this.#awaitedFile, '', 0o644);
    }
  }
}
