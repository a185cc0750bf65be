import type { PasswordHash } from '../../../common/password-hash.ts';

/** An authenticated user and the credential used. The login is valid as long as the credential is. */
export interface Login {
  readonly user: string;
  readonly id: number;
  readonly by:
    | { readonly password: PasswordHash }
    | { readonly token: string; readonly hash: string }
    | 'certificate';
  /** As in Redis, the login lasts when ACL rules disable the user or change its passwords. Only a Redis port has such logins. */
  readonly lasts?: true;
}

/** The id of the token with which a client has logged in, or null. */
export const tokenOf = (login: Login | null): string | null =>
  typeof login?.by === 'object' && 'token' in login.by ? login.by.token : null;
