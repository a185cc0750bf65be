/** `ssh://host/path/` names a directory of another machine. As in an S3 URL, the path is not percent-encoded. */
import { invalid } from '../../common/errors.ts';

export interface RemoteDirectory {
  /** As `ssh` takes it, possibly with a user. */
  readonly host: string;
  /** An absolute path. */
  readonly directory: string;
}

/** A backup reports its location to the cluster, so the host must never pass for an option of `ssh`. */
const URL_PARTS = /^ssh:\/\/(\w[\w.-]*@)?(?:(\w[\w.-]*)|\[([\da-f:.]+)\])(\/.*)$/i;

/** Returns null for any other kind of location. */
export function parseSshUrl(text: string): RemoteDirectory | null {
  if (!/^ssh:\/\//i.test(text)) return null;
  const [, user = '', name, address, directory] = URL_PARTS.exec(text) ?? [];
  if (directory !== undefined) return { host: user + (name ?? address ?? ''), directory };
  throw invalid('write a directory of another machine as ssh://host/path; set a port in ~/.ssh/config');
}

export const sshUrl = ({ host, directory }: RemoteDirectory): string =>
  `ssh://${host.replace(/[^@]*:.*/, '[$&]')}${directory.replace(/\/?$/, '/')}`;
