/** The users that the configuration declares, and their ACL file. As in Redis, each start discards what ACL SAVE has not written there. */
import { statSync } from 'node:fs';
import { resolve } from 'node:path';
import { DEFAULT_USER } from '../../api/access-change.ts';
import { bytesOf } from '../../base/byte-strings.ts';
import { PRIVATE_FILE } from '../../base/private-files.ts';
import { replaceFile } from '../../base/replace-file.ts';
import { KvraftError, messageOf } from '../../common/errors.ts';
import type { ConfiguredAcl } from '../../server/protocols/redis/acl/configured.ts';
import { lineOf } from '../../server/protocols/redis/acl/descriptions.ts';
import type { AclUser } from '../../server/protocols/redis/acl/acl-user.ts';
import { parseAclFile, readDeclarations } from './acl-file.ts';
import { usersOf, type DeclaredUser } from './acl.ts';
import { invalid } from './syntax.ts';
import type { Translation } from './translate.ts';
import type { Volume } from './volume.ts';

const textOf = (users: ReadonlyMap<string, AclUser>): string =>
  Array.from(users, ([name, user]) => `${lineOf(name, user)}\n`).join('');

export class ConfiguredUsers implements ConfiguredAcl {
  readonly file: string;
  password: string;
  grantsChannels: boolean;
  readonly wasDefaultOpen: boolean;
  readonly digests = new Map<string, string>();
  /** The users of this start. */
  readonly initial: ReadonlyMap<string, DeclaredUser>;
  /** The same, or those of the last ACL SAVE or ACL LOAD. */
  declared: ReadonlyMap<string, AclUser>;
  /** Called when those commands have made the file and the cluster equal. */
  onDeclared = (): void => undefined;
  /** See `Declarations.quoted`. */
  readonly quoted: readonly string[];
  /** The rules that this start has skipped for their unknown names, each with its location. */
  readonly skipped: string[] = [];
  /** Set once the server runs. */
  recordSynced = (): void => undefined;
  readonly #translation: Translation;
  readonly #volume: Volume;

  /** Throws `INVALID_CONFIG`. */
  constructor(translation: Translation, volume: Volume) {
    this.#translation = translation;
    this.#volume = volume;
    this.file = translation.aclFile;
    this.password = translation.password;
    this.grantsChannels = translation.grantsChannels;
    const { lines, quoted } = readDeclarations(translation, translation.directory, this.#keepsQuoting);
    this.quoted = quoted;
    this.initial = usersOf(translation, lines, (rule, origin) => this.skipped.push(`${rule} (${origin})`));
    this.declared = this.initial;
    const own = this.initial.get(DEFAULT_USER);
    this.wasDefaultOpen = own?.isOn === true && own.acceptsAnyPassword;
  }

  read(): ReadonlyMap<string, AclUser> {
    const { lines } = readDeclarations(this.#translation, this.#translation.directory, this.#keepsQuoting);
    return usersOf(
      { password: this.password, grantsChannels: this.grantsChannels, aclFile: this.file },
      lines,
    );
  }

  write(users: ReadonlyMap<string, AclUser>): void {
    const path = resolve(this.#translation.directory, this.file);
    const text = textOf(users);
    try {
      if (textOf(usersOf(this.#translation, parseAclFile(text, path, this.#keepsQuoting).lines)) !== text)
        throw invalid('a pattern has spaces or quotes: change its rule');
    } catch (error) {
      if (!(error instanceof KvraftError)) throw error;
      throw invalid(
        `the next start would not accept these users, so the file is unchanged: ${error.message}`,
      );
    }
    try {
      replaceFile(
        path,
        bytesOf(text),
        (statSync(path, { throwIfNoEntry: false })?.mode ?? PRIVATE_FILE) & 0o777,
      );
    } catch (error) {
      throw invalid(`There was an error trying to save the ACLs: ${messageOf(error)}`);
    }
  }

  noteSynced(users: ReadonlyMap<string, AclUser>): void {
    this.declared = users;
    this.recordSynced();
    this.onDeclared();
  }

  get #keepsQuoting(): boolean {
    return this.#volume.isLoaded && !this.#volume.has('plain-acl');
  }
}
