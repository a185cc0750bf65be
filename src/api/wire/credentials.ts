/** The credentials with which a client authenticates. */
export type Credentials = { readonly user: string; readonly password: string } | { readonly token: string };
