import { readFileSync } from 'node:fs';
import { assert } from '../../base/assert.ts';
import { KvraftError, messageOf, misconfigured } from '../../common/errors.ts';
import { passwordLine } from '../../common/input/credentials.ts';
import { decodeText } from '../../common/input/text.ts';
import { limits } from '../../common/limits.ts';
import { isHashOf } from '../../common/password-hash.ts';
import type { Logger } from '../../base/logger.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { AccessManager } from '../../client/access-manager.ts';
import type { Access } from '../../client/index.ts';
import { flag, list, optional, record, text } from '../../server/protocols/http/http-shapes.ts';
import type { ChartUsers } from '../../server/pod/pod-users.ts';
import type { RunningServer } from '../../server/runtime/setup.ts';
import { withOwnerAccess } from './owner-client.ts';

/** Failures are retried at this interval, because each attempt verifies all passwords. */
const RETRY_MS = 30_000;

const texts = list(text, limits.usersMax);
const tokens = list(record({ id: text, hash: text }), limits.userTokensMax);
const usersAndRoles = {
  roles: list(
    record({
      name: text,
      read: texts,
      write: texts,
      backup: optional(flag),
      deny: optional(texts),
      allow: optional(texts),
      rules: optional(texts),
    }),
    limits.rolesMax,
  ),
  users: list(
    record({ name: text, roles: texts, passwordFile: optional(text), tokens: optional(tokens) }),
    limits.usersMax,
  ),
};
export const declaredAccess = record(usersAndRoles);
/** `required` says whether authentication is enabled. */
const declaration = record({ required: flag, ...usersAndRoles });

export type DeclaredAccess = ReturnType<typeof declaredAccess.read>;
type Declaration = ReturnType<typeof declaration.read>;
type User = Declaration['users'][number];
type Password = ReturnType<typeof passwordOf>;
type Server = Pick<RunningServer, 'accept' | 'status' | 'access'>;

/**
 * Keeps the users and roles of a cluster as a file declares them. It never removes any, and leaves those that
 * the file does not name unchanged.
 */
export class DeclaredUsers implements ChartUsers {
  readonly #file: string;
  readonly #logger: Logger;
  /** The input and the outcome of the last attempt, and when it should be repeated. */
  #last = { input: '', outcome: Promise.resolve(), repeatAtMs: 0 };

  constructor(file: string, logger: Logger) {
    this.#file = file;
    this.#logger = logger;
  }

  /** Whether the file requires authentication. Also true if it cannot be read, which `update` reports. */
  get isRequired(): boolean {
    try {
      return this.#read().required;
    } catch {
      return true;
    }
  }

  /** Whether a declared password is missing, empty or unreadable. Also true if the file cannot be read. */
  get lacksPassword(): boolean {
    try {
      const passwords = this.#read().users.map(passwordOf);
      return passwords.some((password) => password === '' || password instanceof Error);
    } catch {
      return true;
    }
  }

  /**
   * Applies the files if they have changed, or if another leader may have applied other versions of them.
   * Rejects with all failures, after it has applied the rest.
   */
  async update(server: Server): Promise<void> {
    const declared = this.#read();
    const passwords = declared.users.map(passwordOf);
    const input = JSON.stringify([server.status().term, declared, passwords.map(String)]);
    const nowMs = nodeClock.monotonicMs();
    if (input === this.#last.input && nowMs < this.#last.repeatAtMs) return this.#last.outcome;
    const outcome = withOwnerAccess(server, (access) => apply(server, access, declared, passwords));
    this.#last = { input, outcome, repeatAtMs: nowMs + RETRY_MS };
    await outcome;
    this.#last.repeatAtMs = Infinity;
    this.#logger.info({ required: declared.required }, 'the declared users and roles are up to date');
  }

  #read(): Declaration {
    return declaration.read(JSON.parse(readFileSync(this.#file, 'utf8')), this.#file);
  }
}

/** Returns null for a user without a password, and an error if the file cannot be read. */
function passwordOf({ passwordFile }: User): string | null | Error {
  if (passwordFile === undefined) return null;
  try {
    const password = passwordLine(decodeText(passwordFile, readFileSync(passwordFile)));
    return password ?? new KvraftError('INVALID_CONFIG', `${passwordFile} has more than one line`);
  } catch (error) {
    return error as Error;
  }
}

/** One invalid user must not leave the cluster without authentication. */
async function apply(
  server: Server,
  access: Access,
  declared: Declaration,
  passwords: readonly Password[],
): Promise<void> {
  const failures: string[] = [];
  await declareUsers(server, access, declared, passwords).catch((error: unknown) =>
    failures.push(messageOf(error)),
  );
  if ((await access.list()).isOn !== declared.required)
    await (declared.required ? access.enable() : access.disable()).catch((error: unknown) =>
      failures.push(`authentication: ${messageOf(error)}`),
    );
  if (failures.length > 0) throw misconfigured(failures.join('; '));
}

/** Like `declareUsers`, and then enables authentication. It stays off after a failure, so that the next attempt completes the users. */
export async function requireUsers(...parts: Parameters<typeof declareUsers>): Promise<void> {
  const [server, access] = parts;
  await declareUsers(...parts);
  if (!server.access.isOn) await access.enable();
}

/** A file states all permissions of its users, so a restriction that it no longer has is meant to end. */
export const AS_DECLARED = { liftRestrictions: true } as const;

/** Creates or changes the roles, users and tokens that differ from the cluster's. Rejects with all failures, after it has applied the rest. */
export async function declareUsers(
  server: Server,
  access: Access,
  { roles, users }: DeclaredAccess,
  passwords: readonly Password[] = users.map(passwordOf),
): Promise<void> {
  const current = await access.list();
  assert(access instanceof AccessManager, 'a client has an AccessManager');
  const failures: string[] = [];
  const failed = (what: string) => (error: unknown) => void failures.push(`${what}: ${messageOf(error)}`);
  for (const { name, read, write, backup = false, deny = [], allow = [], rules = [] } of roles) {
    const role = current.roles.find((each) => each.name === name);
    const isCurrent =
      role !== undefined &&
      isSame(
        [
          role.read,
          role.write,
          role.manage,
          role.backup ?? false,
          role.deny ?? [],
          role.allow ?? [],
          role.rules ?? [],
        ],
        [read, write, [], backup, deny, allow, rules],
      );
    if (!isCurrent)
      await access
        .setRole(name, { read, write, backup, deny, allow, rules, ...AS_DECLARED })
        .catch(failed(`role ${name}`));
  }
  const setUser = async ({ name, roles, tokens = [] }: User, password: Password): Promise<void> => {
    if (password instanceof Error) throw password;
    const user = current.users.find((each) => each.name === name);
    const stored = server.access.users.get(name)?.password ?? null;
    // Setting the same password again would end the user's logins.
    const hasThisPassword =
      password === null ? user?.hasPassword === false : stored !== null && (await isHashOf(password, stored));
    if (!hasThisPassword) await access.setUser(name, { roles, password, ...AS_DECLARED });
    else if (!isSame(user?.roles.toSorted(), roles.toSorted()))
      await access.setUser(name, { roles, ...AS_DECLARED });
    for (const token of tokens)
      if (user?.tokens.some(({ id }) => id === token.id) !== true) await access.addToken(name, token);
  };
  for (const [at, user] of users.entries())
    await setUser(user, passwords[at] ?? null).catch(failed(`user ${user.name}`));
  if (failures.length > 0) throw misconfigured(failures.join('; '));
}

const isSame = (a: unknown, b: unknown): boolean => JSON.stringify(a) === JSON.stringify(b);
