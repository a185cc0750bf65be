import { createHash, randomBytes, timingSafeEqual } from 'node:crypto';

/** The token format: `kvraft_<id>_<secret>`. Only a hash of the secret is stored. */
const FORM = /^kvraft_([0-9a-z]{1,32})_([\w-]{43})\s*$/;
const SECRET_BYTES = 32;
const ID_BYTES = 5;

export interface NewToken {
  readonly text: string;
  readonly id: string;
  /** The SHA-256 of the secret, in base64. A fast hash is safe, because a random 256-bit secret cannot be guessed. */
  readonly hash: string;
}

/** The id is random between `prefix` and `suffix`, which consist of lowercase letters and digits. */
export function makeToken(prefix = '', suffix = ''): NewToken {
  const id = prefix + randomBytes(ID_BYTES).toString('hex') + suffix;
  const secret = randomBytes(SECRET_BYTES).toString('base64url');
  return { text: `kvraft_${id}_${secret}`, id, hash: digest(secret).toString('base64') };
}

/** Returns null if the text is not a token. Ignores trailing white space, such as the newline of a token's file. */
export function parseToken(text: string): { readonly id: string; readonly secret: string } | null {
  const [, id, secret] = FORM.exec(text) ?? [];
  return id === undefined || secret === undefined ? null : { id, secret };
}

/** What a cluster stores of a token. Returns null if the text is not a token. */
export function hashOfToken(text: string): Pick<NewToken, 'id' | 'hash'> | null {
  const token = parseToken(text);
  return token && { id: token.id, hash: digest(token.secret).toString('base64') };
}

/** Hides the secret of a token that a client has sent in place of a user name. */
export const withoutSecret = (name: string): string =>
  name.replace(/(kvraft_[0-9a-z]{1,32}_)[\w-]{43}/g, '$1...');

export function isSecretOf(secret: string, hash: string): boolean {
  const wanted = Buffer.from(hash, 'base64');
  const found = digest(secret);
  return wanted.length === found.length && timingSafeEqual(wanted, found);
}

const digest = (secret: string): Buffer => createHash('sha256').update(secret).digest();

/** The start of the token that is derived from the cluster secret. No user's token has this id. */
export const SECRET_TOKEN_PREFIX = 'kvraft_cluster_';
