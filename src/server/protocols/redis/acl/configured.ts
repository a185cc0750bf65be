/** The users of a server that has taken the place of a Redis, as its commands see them. `operations/redis-server/` has their files. */
import type { AclUser } from './acl-user.ts';

export interface ConfiguredAcl {
  /** As the directive names it, or empty. */
  readonly file: string;
  /** The last value of `requirepass`, which no rule changes. */
  password: string;
  /** `acl-pubsub-default`. */
  grantsChannels: boolean;
  /** Whether `default` needed no password at the start. A stored `default` without ACL rules does not record that. */
  readonly wasDefaultOpen: boolean;
  /** The SHA-256 digest of each stored hash of a password. Only the file and this process have them. */
  readonly digests: Map<string, string>;
  /** Reads the file. Like `write`, it throws a `KvraftError`. */
  read(): ReadonlyMap<string, AclUser>;
  /** Replaces the file, unless the next start would not get these users from it. */
  write(users: ReadonlyMap<string, AclUser>): void;
  /** Records that the stored users are these, which the file has too. */
  noteSynced(users: ReadonlyMap<string, AclUser>): void;
}
