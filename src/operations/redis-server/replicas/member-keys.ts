/**
 * The cluster secret and the operator's token of a member. A rotation adds a token whose id begins with its generation, and derives the
 * new secret from that token, so the replicated users show how far it has come.
 */
import { sha256Of } from '../../../common/password-hash.ts';
import { makeToken, parseToken, type NewToken } from '../../../common/token.ts';
import { readTextOn } from '../../../storage/wal/vfs.ts';
import type { Invitation } from '../../../server/members/replicaof/messages.ts';
import { secretsOf, SECRETS_MAX } from '../../../server/security/cluster-secret.ts';
import type { AccessView } from '../../../state/access/access.ts';
import { OPERATOR } from '../../config/layout.ts';
import type { Volume } from '../volume.ts';

/** Other ids are hexadecimal. These sort by their generation. */
const ROTATED = /^r(\d{6})/;

/** An empty string stands for the keys that a cluster has begun with. */
export const keyIdOf = (tokenId: string): string => (ROTATED.test(tokenId) ? tokenId : '');

export const operatorTokens = ({ users }: AccessView): string[] =>
  Object.keys(users.get(OPERATOR)?.tokens ?? {});

export const newestKeyId = (access: AccessView): string =>
  operatorTokens(access).map(keyIdOf).sort().at(-1) ?? '';

export const tokenAfter = (keyId: string): NewToken =>
  makeToken(`r${String(Number(ROTATED.exec(keyId)?.[1] ?? 0) + 1).padStart(6, '0')}`);

const secretFor = (token: string): string => sha256Of(`cluster secret ${parseToken(token)?.secret}`);

export class MemberKeys {
  readonly #volume: Volume;
  #token: string;

  constructor(volume: Volume) {
    const { tokenFile, machine } = volume;
    this.#volume = volume;
    this.#token = machine.vfs.exists(tokenFile) ? readTextOn(machine.vfs, tokenFile) : '';
  }

  get id(): string {
    return keyIdOf(parseToken(this.#token)?.id ?? '');
  }

  get #secrets(): string[] {
    return secretsOf(readTextOn(this.#volume.machine.vfs, this.#volume.secretFile));
  }

  /** Keeps the earlier secrets, which the other members still use. Does nothing unless the token is a newer one. */
  add({ token, secret }: Pick<Invitation, 'token' | 'secret'>): void {
    if (keyIdOf(parseToken(token)?.id ?? '') <= this.id) return;
    const all = new Set([...this.#secrets, ...secretsOf(secret)]);
    all.delete(secretFor(token));
    this.#writeSecrets([...[...all].slice(0, SECRETS_MAX - 1), secretFor(token)]);
    this.#volume.machine.vfs.replace(this.#volume.tokenFile, token);
    this.#token = token;
  }

  /** The server then closes the connections that have used another secret. Returns false if there was none. */
  dropEarlier(): boolean {
    const secret = secretFor(this.#token);
    if (this.#secrets.join() === secret) return false;
    this.#writeSecrets([secret]);
    return true;
  }

  #writeSecrets(secrets: readonly string[]): void {
    this.#volume.machine.vfs.replace(this.#volume.secretFile, `${secrets.join('\n')}\n`);
  }
}
