/** ACL SETUSER, DELUSER, LOAD and SAVE. They change only the users that rules describe, and never create an administrator. */
import { DEFAULT_USER, ruleRoleOf, type UserChange } from '../../../../api/access-change.ts';
import { OK, type Reply } from '../../../../api/redis/reply.ts';
import type { OpStatus } from '../../../../api/replies.ts';
import { accessFailure } from '../../../../api/wire/access-changes.ts';
import { decodeUtf8, encodeUtf8 } from '../../../../base/byte-strings.ts';
import { oneAtATime } from '../../../../base/one-at-a-time.ts';
import { invalid, KvraftError } from '../../../../common/errors.ts';
import { limits } from '../../../../common/limits.ts';
import { hashesOf } from '../../../../common/password-hash.ts';
import type { AccessView } from '../../../../state/access/access.ts';
import { commandDenial } from '../../../../state/access/permissions.ts';
import { asAdministrator } from '../commands/as-administrator.ts';
import type { Handlers, RedisClient, RedisSetup, Result, ResultOrTask } from '../redis-client.ts';
import { error } from '../wire/resp-replies.ts';
import type { ConfiguredAcl } from './configured.ts';
import { isRevoked } from './logins.ts';
import type { AclUser } from './acl-user.ts';
import { applyRules, digestIn, hasSpaces, RuleError } from './rules.ts';
import {
  changeOf,
  checkUser,
  isDeclared,
  isPasswordSet,
  onlyRulesOf,
  PasswordSets,
  removalsOf,
  replacementsOf,
  storedUser,
  type Promotion,
} from './stored-users.ts';

type Args = readonly string[];

/** Each password takes a tenth of a second to hash. This many are enough to replace all of a user's. */
const PASSWORD_RULES_MAX = 2 * limits.userPasswordsMax;

/** The parser compares each command rule with the earlier ones. */
const RULES_MAX = 2 * limits.roleRulesMax;

const NO_FILE = error(
  'ERR This instance is not configured to use an ACL file. Only kvraft redis-server with the directive aclfile has one.',
);

const HAS_OWN_FILE = error(
  "ERR This replica has other users than its primary, and ACL SAVE would replace them with the cluster's: edit the file, and run ACL LOAD",
);

const hasOtherRoles = (name: string): KvraftError =>
  invalid(
    `ACL rules cannot describe the roles of the user '${name}': change it with kvraft user and kvraft role, or if it is from a ` +
      'redis.conf, restart the server',
  );

/** One command, which runs after the server's earlier ones have completed. */
class UserCommand {
  readonly #client: RedisClient;
  readonly #command: string;
  readonly #access: AccessView;
  readonly #acl: ConfiguredAcl | undefined;

  constructor(client: RedisClient, command: string) {
    this.#client = client;
    this.#command = command;
    this.#access = client.setup.service.gate.access;
    this.#acl = client.setup.cluster.acl;
  }

  /** Throws a `RuleError` for an invalid rule. */
  async setUser(name: string, rules: Args, mustExist = false): Promise<void> {
    const digests = new Set(rules.flatMap((rule) => digestIn(rule) ?? []));
    if (digests.size > PASSWORD_RULES_MAX)
      throw invalid(`a command can name at most ${PASSWORD_RULES_MAX} passwords`);
    const sets = this.#newPasswordSets();
    for (;;) {
      await this.#catchUp();
      const { version } = this.#access;
      const old = this.#editable(name);
      if (old === null && mustExist) throw invalid(`there is no user '${name}': create it with ACL SETUSER`);
      const salt = this.#keepsOtherPassword(name, rules) ? null : sets.saltOf(name);
      const hashes = await sets.hashesFor(name, salt ?? '', digests);
      const grantsChannels = this.#acl?.grantsChannels ?? false;
      const user = applyRules(old, rules, { grantsChannels, idOf: (digest) => hashes.get(digest) as string });
      checkUser(name, user);
      if (name === DEFAULT_USER && user.acceptsAnyPassword && user.isOn && this.#acl === undefined)
        throw invalid(
          "on a cluster, the user 'default' needs a password: to admit all clients, run kvraft auth off",
        );
      const change = changeOf(this.#access, name, user, salt, this.#promotion);
      if (this.#access.version !== version) continue;
      if (change === null || (await this.#write([{ ...change, version }]))[0] !== 'version-mismatch') return;
    }
  }

  async deleteUsers(names: Args): Promise<number> {
    await this.#catchUp();
    const existing = new Set(names.filter((name) => this.#access.users.has(name)));
    for (const name of existing) this.#editable(name);
    const statuses = await this.#write(removalsOf(this.#access, existing));
    return statuses.slice(0, existing.size).filter((status) => status === 'ok').length;
  }

  async load(acl: ConfiguredAcl): Promise<void> {
    await this.#catchUp();
    const users = acl.read();
    const changes = await replacementsOf(this.#access, users, this.#newPasswordSets(), this.#promotion);
    await this.#catchUp();
    await this.#write(changes);
    acl.noteSynced(users);
  }

  async save(acl: ConfiguredAcl): Promise<void> {
    await this.#catchUp();
    await this.#findDigests(acl);
    const withDigests = (name: string): [string, AclUser] => {
      const user = this.#editable(name) as AclUser;
      const passwords = user.passwords.flatMap((hash) => acl.digests.get(hash) ?? []);
      if (passwords.length === user.passwords.length) return [name, { ...user, passwords }];
      throw invalid(
        `the SHA-256 of a password of the user '${name}' is unknown: set it with ACL SETUSER and resetpass`,
      );
    };
    const names = [...this.#access.users.keys()].filter((name) => isDeclared(this.#access, name));
    const users = new Map(names.sort().map(withDigests));
    acl.write(users);
    acl.noteSynced(users);
  }

  /** A password can have been set through another member. Hashing each candidate shows which stored password it is. */
  async #findDigests({ digests }: ConfiguredAcl): Promise<void> {
    const incomplete = [...this.#access.users].filter(
      ([name, { password }]) =>
        isDeclared(this.#access, name) && !hashesOf(password).every((hash) => digests.has(hash)),
    );
    if (incomplete.length === 0) return;
    const candidates = (await this.#client.setup.cluster.replication?.collectDigests()) ?? [];
    const sets = this.#newPasswordSets();
    for (const [name] of incomplete) {
      const own = candidates.flatMap(([user, digest]) => (user === name ? digest : []));
      await sets.hashesFor(name, sets.saltOf(name), new Set(own));
    }
    await this.#catchUp();
  }

  /** Otherwise, a client could give an administrator a password, and then use the other protocols as that user. */
  readonly #promotion: Promotion = (isAdministrator) => isAdministrator && this.#client.isAdministrator;

  /** Returns null for a new user, and throws for one that only kvraft's own commands can change. */
  #editable(name: string): AclUser | null {
    const access = this.#access;
    const user = storedUser(access, name);
    const role = ruleRoleOf(name);
    if (user === null && access.users.has(name)) throw hasOtherRoles(name);
    if (user === null && access.roles.has(role) && onlyRulesOf(access, role) === null)
      throw invalid(`the role ${role} already exists: remove it with kvraft role remove`);
    return user;
  }

  /** Whether the user has a password from `kvraft user password`, and the rules leave it alone. */
  #keepsOtherPassword(name: string, rules: Args): boolean {
    const password = this.#access.users.get(name)?.password ?? null;
    if (password === null || isPasswordSet(password)) return false;
    const first = rules.find((rule) => /^([><#!]|(reset|resetpass|nopass)$)/i.test(rule));
    if (first === undefined || !/^[><#!]/.test(first)) return first === undefined;
    throw invalid(`the password of the user '${name}' was not set by a rule: begin with resetpass`);
  }

  #newPasswordSets(): PasswordSets {
    const { setup, principal } = this.#client;
    const derive = (digest: string, salt: Buffer): Promise<string> =>
      new Promise((resolve, reject) =>
        setup.service.gate.hashPassword(
          principal,
          digest,
          (hash) => (hash instanceof KvraftError ? reject(hash) : resolve(hash.hash)),
          salt,
        ),
      );
    return new PasswordSets(this.#access, derive, this.#acl?.digests);
  }

  /** Waits for the latest users, and checks the permission again, which the client can have lost in the meantime. */
  async #catchUp(): Promise<void> {
    const { setup, principal, deadlineMs } = this.#client;
    const command = this.#command;
    await new Promise<void>((resolve, reject) =>
      setup.service.readBarrier(deadlineMs, (outcome) => (outcome.ok ? resolve() : reject(outcome.error))),
    );
    const refusal = setup.service.check(principal, { type: 'admin', action: command, command, isStep: true });
    if (refusal !== null) throw refusal;
    if (principal.enforcedPermissions?.denies(command) === true)
      throw new KvraftError('PERMISSION_DENIED', commandDenial(principal.user, command));
    if (!this.#access.isOn)
      throw invalid(
        'authentication is off, so no rule would have an effect: create an administrator, and run kvraft auth on',
      );
  }

  /** The audit log gets each change, in the client's name. */
  async #write(changes: readonly UserChange[]): Promise<OpStatus[]> {
    const { setup, principal, deadlineMs } = this.#client;
    if (changes.length === 0) return [];
    const ops = changes.map((change) => ({ op: 'access', change }) as const);
    const statuses = await new Promise<OpStatus[]>((resolve, reject) =>
      setup.service.write(
        ops,
        deadlineMs,
        (outcome) =>
          outcome.ok ? resolve(outcome.results.map(({ status }) => status)) : reject(outcome.error),
        principal,
        { isGranted: true },
      ),
    );
    for (const [at, status] of statuses.entries()) {
      // Another client has been faster.
      if (status === 'version-mismatch' || status === 'not-found') continue;
      const failure = accessFailure(changes[at] as UserChange, status);
      if (failure !== null) throw failure;
    }
    return statuses;
  }
}

const queues = new WeakMap<RedisSetup['service'], (run: () => Promise<Reply>) => Promise<Reply>>();

/** Runs a command that the policy has admitted. A client that revokes its own login gets the reply before its connection closes. */
function changeUsers(
  client: RedisClient,
  command: string,
  run: (users: UserCommand) => Promise<Reply>,
  done: (result: Result) => void,
): void {
  const { setup, principal } = client;
  const queue = queues.get(setup.service) ?? oneAtATime((next: () => Promise<Reply>) => next());
  queues.set(setup.service, queue);
  const finish = (result: Result): void => {
    client.isChangingUsers = false;
    client.isQuitting ||= isRevoked(client);
    done(result);
  };
  client.isChangingUsers = true;
  queue(() => run(new UserCommand(client, command))).then(
    (reply) => principal.guard.run(finish, reply),
    (failure: unknown) =>
      failure instanceof KvraftError ? principal.guard.run(finish, failure) : principal.guard.fail(failure),
  );
}

const changing = (
  client: RedisClient,
  command: string,
  run: (users: UserCommand) => Promise<Reply>,
): ResultOrTask => asAdministrator(client, command, (done) => changeUsers(client, command, run, done));

function setUser(client: RedisClient, [, , given = '', ...rules]: Args): ResultOrTask {
  return changing(client, 'acl|setuser', async (users) => {
    const name = decodeUtf8(given);
    if (hasSpaces(given)) return error("ERR Usernames can't contain spaces or null characters");
    if (encodeUtf8(name) !== given) return error('ERR the name of a user must be UTF-8 text');
    if (rules.length > RULES_MAX) return error(`ERR a command can have at most ${RULES_MAX} rules`);
    try {
      await users.setUser(name, rules);
      return OK;
    } catch (failure) {
      if (!(failure instanceof RuleError)) throw failure;
      return error(`ERR Error in ACL SETUSER modifier '${failure.rule.slice(0, 128)}': ${failure.message}`);
    }
  });
}

const deleteUsers = (client: RedisClient, [, , ...names]: Args): ResultOrTask =>
  changing(client, 'acl|deluser', async (users) =>
    names.includes(DEFAULT_USER)
      ? error("ERR The 'default' user cannot be removed")
      : users.deleteUsers(names.map(decodeUtf8)),
  );

const withFile =
  (action: 'load' | 'save') =>
  (client: RedisClient): ResultOrTask =>
    changing(client, `acl|${action}`, async (users) => {
      const { acl, replication } = client.setup.cluster;
      if (acl === undefined || acl.file === '') return NO_FILE;
      if (replication?.hasOwnFile !== true) await users[action](acl);
      else if (action === 'save') return HAS_OWN_FILE;
      else acl.noteSynced(acl.read());
      return OK;
    });

export const userChangeHandlers = {
  'acl|setuser': setUser,
  'acl|deluser': deleteUsers,
  'acl|load': withFile('load'),
  'acl|save': withFile('save'),
} satisfies Handlers;

/** CONFIG SET requirepass. */
export function setRequiredPassword(
  client: RedisClient,
  password: string,
  done: (result: Result) => void,
): void {
  const { cluster, service } = client.setup;
  // Test suites clear the password in case there is one.
  if (password === '' && !service.gate.access.isOn) return done(OK);
  changeUsers(
    client,
    'config|set',
    async (users) => {
      await users.setUser(DEFAULT_USER, password === '' ? ['nopass'] : ['resetpass', `>${password}`], true);
      if (cluster.acl !== undefined) cluster.acl.password = decodeUtf8(password);
      return OK;
    },
    done,
  );
}
