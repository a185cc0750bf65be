import { KvraftError } from '../../../../common/errors.ts';
import { limits } from '../../../../common/limits.ts';
import type { PasswordHash } from '../../../../common/password-hash.ts';
import { capacityError, isAccessName, type Grants, type UserChange } from '../../../../api/access-change.ts';
import { ADMIN, ADMIN_GRANTS, type User } from '../../../../state/access/access.ts';
import type { OpStatus } from '../../../../api/replies.ts';
import { makeLoginToken } from '../../../service/access/login-tokens.ts';
import type { Principal } from '../../../service/access/principal.ts';
import { AUTHENTICATED } from '../../../service/kv-service.ts';
import type { Answers, Call } from '../calls.ts';
import type { EtcdBackend, Header } from '../etcd-backend.ts';
import { EtcdError, refusal } from '../etcd-error.ts';
import { ifAllowed, read, within, write, type Asked } from './calling.ts';
import { keysOf, permissionsOf, withoutPermission, withPermission, type Permission } from './permissions.ts';

/** etcd's name for the superuser and its role. */
const ROOT = 'root';
const EVERYTHING: Permission = {
  permType: 'READWRITE',
  key: new Uint8Array(0),
  range_end: Uint8Array.of(0),
};
const MANAGE_USERS = { type: 'admin', action: 'manage-users', isStep: true } as const;
const NOTHING: Grants = { read: [], write: [], manage: [] };

/** The lifetime of a token. A client logs in again when it expires. */
const TOKEN_MS = 60 * 60_000;

/** Implements etcd's Auth service on kvraft's users and roles. */
export function authAnswers(backend: EtcdBackend): Answers<'etcdserverpb.Auth'> {
  const { header } = backend;
  const { gate } = backend.service;
  const { access } = gate;
  const logins = new Logins(backend);

  const grantsOf = (role: string): Grants | undefined =>
    role === ADMIN ? ADMIN_GRANTS : access.roles.get(role);
  const hasRole = (role: string): void => {
    if (grantsOf(role) === undefined) throw refusal('roleNotFound');
  };
  const userOf = (name: string): User => {
    const user = access.users.get(name);
    if (user === undefined) throw refusal('userNotFound');
    return user;
  };

  /**
   * Writes the change that `make` derives from the current users and roles; `make` throws if it is invalid.
   * `make` is called again if they changed in the meantime or this server was lagging.
   */
  function change(
    make: () => UserChange,
    call: Call<{ readonly header?: Header }>,
    refusals: { readonly [Status in OpStatus]?: Parameters<typeof refusal>[0] } = {},
  ): void {
    const attempt = (isNewest: boolean): void => {
      let wanted: UserChange;
      try {
        wanted = { ...make(), version: access.version };
      } catch (error) {
        if (!(error instanceof EtcdError)) throw error;
        // Only administrators learn which users and roles exist.
        if (isNewest) return ifAllowed(backend, MANAGE_USERS, call, () => call.fail(error));
        return read(backend, call, () => attempt(true));
      }
      write(backend, { op: 'access', change: wanted }, call, ({ status }) => {
        if (status === 'version-mismatch') return attempt(true);
        if (status === 'ok') return call.answer({ header: header() });
        // etcd's "request is too large" would name neither the limit nor its value.
        if (status === 'too-large')
          return call.fail(new EtcdError('invalidArgument', `kvraft: ${capacityError(wanted).message}`));
        call.fail(refusal(refusals[status] ?? 'invalidAuthManagement'));
      });
    };
    attempt(false);
  }

  /** Runs a read that requires an administrator, unless `isAllowed` says that it concerns the caller. */
  function show(call: Asked, isAllowed: () => boolean, answer: () => void): void {
    read(backend, call, () => (isAllowed() ? answer() : ifAllowed(backend, MANAGE_USERS, call, answer)));
  }
  const readAuthenticated = (call: Asked, answer: () => void): void =>
    read(backend, call, () => ifAllowed(backend, AUTHENTICATED, call, answer));
  const adminOnly = (): boolean => false;

  /** True if some administrator has a password or a token. */
  const canManagerLogIn = (): boolean =>
    [...access.users].some(
      ([name, { password, tokens }]) =>
        (password !== null || Object.keys(tokens).length > 0) && access.permissionsOf(name).mayAll('manage'),
    );

  /**
   * Hashes the password that `wanted` is to set; an empty password gives null. Hashing is expensive, so the change is authorized first,
   * and again when it is written.
   */
  function hashed(
    wanted: UserChange,
    password: string,
    call: Asked,
    done: (hash: PasswordHash | null) => void,
  ): void {
    if (password === '') return done(null);
    const { principal } = call;
    const ops = [{ op: 'access', change: wanted } as const];
    const hash = (): void =>
      gate.hashPassword(principal, password, (outcome) =>
        outcome instanceof KvraftError ? call.fail(outcome) : done(outcome),
      );
    ifAllowed(backend, { type: 'write', ops, isStep: true }, call, hash);
  }

  return {
    AuthEnable(_request, call) {
      readAuthenticated(call, () => {
        if (access.isOn) return call.answer({ header: header() });
        const root = access.users.get(ROOT);
        if (root === undefined) return call.fail(refusal('rootUserNotExist'));
        if (!access.permissionsOf(ROOT).mayAll('manage')) return call.fail(refusal('rootRoleNotExist'));
        // With client certificates, users need no password to log in.
        if (call.principal.peer.certificate === null && !canManagerLogIn()) return call.fail(LOCKED_OUT);
        const op = {
          op: 'access',
          change: { action: 'switch', on: true, version: access.version },
        } as const;
        // In etcd, an anonymous client can enable authentication. The root user can disable it again.
        write(
          backend,
          op,
          call,
          ({ status }) => {
            if (status === 'ok') call.answer({ header: header() });
            else call.fail(refusal('oldAuthRevision'));
          },
          { isGranted: true },
        );
      });
    },

    AuthDisable(_request, call) {
      change(() => ({ action: 'switch', on: false }), call);
    },

    AuthStatus(_request, call) {
      readAuthenticated(call, () =>
        call.answer({ header: header(), enabled: access.isOn, authRevision: access.version + 1 }),
      );
    },

    Authenticate({ name, password }, call) {
      const logIn = (): void => {
        if (gate.ignores(call.principal, { user: name, password }))
          return call.fail(refusal('authNotEnabled'));
        const principal = gate.principal(call.principal.peer, 'etcd');
        gate.enter(principal, { user: name, password }, call.deadlineMs, (reason) => {
          if (reason?.code === 'UNAUTHENTICATED') return call.fail(refusal('authFailed'));
          if (reason !== null) return call.fail(reason);
          const by = principal.login?.by;
          // A token in place of the password is returned as it is, so that revoking it revokes the login.
          if (typeof by !== 'object' || 'token' in by)
            return call.answer({ header: header(), token: password.trimEnd() });
          logins.tokenFor(principal, by.password.hash, (token) => {
            if (typeof token === 'string') call.answer({ header: header(), token });
            else call.fail(token);
          });
        });
      };
      if (access.isOn) return logIn();
      // Authentication may have just been enabled through another server.
      read(backend, call, logIn);
    },

    UserAdd({ name, password, options }, call) {
      if (name === '') return call.fail(refusal('userEmpty'));
      if (!isAccessName(name)) return call.fail(badName(name));
      const wanted = { action: 'set-user', user: name, when: 'absent', roles: [] } as const;
      hashed(wanted, options?.no_password === true ? '' : password, call, (hash) =>
        change(() => ({ ...wanted, password: hash }), call, {
          exists: 'userExists',
        }),
      );
    },

    UserGet({ name }, call) {
      show(
        call,
        () => call.principal.user === name,
        () => call.answer({ header: header(), roles: userOf(name).roles.toSorted() }),
      );
    },

    UserList(_request, call) {
      show(call, adminOnly, () =>
        call.answer({ header: header(), users: [...access.users.keys()].toSorted() }),
      );
    },

    UserDelete({ name }, call) {
      change(
        () => {
          userOf(name);
          return { action: 'remove-user', user: name };
        },
        call,
        { 'not-found': 'userNotFound' },
      );
    },

    UserChangePassword({ name, password }, call) {
      const wanted = { action: 'set-user', user: name, when: 'present' } as const;
      hashed(wanted, password, call, (hash) =>
        change(() => {
          userOf(name);
          return { ...wanted, password: hash };
        }, call),
      );
    },

    UserGrantRole({ user, role }, call) {
      const grant = (): void =>
        change(() => {
          const { roles } = userOf(user);
          hasRole(role);
          return { action: 'set-user', user, when: 'present', roles: [...new Set([...roles, role])] };
        }, call);
      if (role !== ROOT || grantsOf(ROOT) !== undefined) return grant();
      // In etcd, the root role exists without being created.
      const makeRoot = (): UserChange => {
        userOf(user);
        return setRole(ROOT, NOTHING);
      };
      change(makeRoot, within(backend, call, grant));
    },

    UserRevokeRole({ name, role }, call) {
      change(() => {
        const { roles } = userOf(name);
        if (!roles.includes(role)) throw refusal('roleNotGranted');
        return {
          action: 'set-user',
          user: name,
          when: 'present',
          roles: roles.filter((each) => each !== role),
        };
      }, call);
    },

    RoleAdd({ name }, call) {
      if (name === '') return call.fail(refusal('roleEmpty'));
      if (!isAccessName(name)) return call.fail(badName(name));
      change(() => {
        if (grantsOf(name) !== undefined) throw refusal('roleExists');
        return setRole(name, NOTHING);
      }, call);
    },

    RoleGet({ role }, call) {
      const isOwn = (): boolean => access.users.get(call.principal.user)?.roles.includes(role) === true;
      show(call, isOwn, () => {
        hasRole(role);
        const grants = grantsOf(role) ?? NOTHING;
        const perm = grants.manage.includes('') ? [EVERYTHING] : permissionsOf(grants);
        call.answer({ header: header(), perm });
      });
    },

    RoleList(_request, call) {
      show(call, adminOnly, () =>
        call.answer({ header: header(), roles: [...access.roles.keys()].toSorted() }),
      );
    },

    RoleDelete({ role }, call) {
      change(() => {
        hasRole(role);
        return { action: 'remove-role', role };
      }, call);
    },

    RoleGrantPermission({ name, perm }, call) {
      if (perm === undefined) return call.fail(refusal('permissionNotGiven'));
      change(() => {
        const { start, end } = keysOf(perm.key, perm.range_end);
        if (end !== null && end <= start) throw refusal('invalidAuthManagement');
        hasRole(name);
        return setRole(name, withPermission(grantsOf(name) ?? NOTHING, perm));
      }, call);
    },

    RoleRevokePermission({ role, key, range_end }, call) {
      change(() => {
        hasRole(role);
        const grants = withoutPermission(grantsOf(role) ?? NOTHING, keysOf(key, range_end));
        if (grants === null) throw refusal('permissionNotGranted');
        return setRole(role, grants);
      }, call);
    },
  };
}

/** As in etcd, the root role has all permissions, whatever is granted to it or revoked from it. */
const setRole = (role: string, grants: Grants): UserChange => ({
  action: 'set-role',
  role,
  grants: role === ROOT ? { ...grants, manage: ADMIN_GRANTS.manage } : grants,
});

const LOCKED_OUT = new EtcdError(
  'failedPrecondition',
  'kvraft: no administrator could log in: set the password of root first (etcdctl user passwd root)',
);

const badName = (name: string): EtcdError =>
  new EtcdError(
    'invalidArgument',
    `kvraft: invalid name ${JSON.stringify(name)}: a name has up to ${limits.nameCharsMax} characters, and no colons, control characters, or leading or trailing spaces`,
  );

type Done = (token: string | KvraftError | EtcdError) => void;

interface Issued {
  readonly id: string;
  readonly text: string;
  readonly passwordHash: string;
  readonly untilMs: number;
  /** The logins that wait for the token to be committed; null once it is. */
  waiting: Done[] | null;
}

/** Issues tokens for passwords. Logins of the same user share a token, because a program can open hundreds of connections. */
class Logins {
  readonly #backend: EtcdBackend;
  /** The latest token of each user. */
  readonly #issued = new Map<string, Issued>();

  constructor(backend: EtcdBackend) {
    this.#backend = backend;
  }

  /** Calls back with a token for a client that has just provided the password with this hash. */
  tokenFor(principal: Principal, passwordHash: string, callback: Done): void {
    // Run the callback in its own connection's guard, because clients on other connections may share the token's write.
    const done: Done = (token) => principal.guard.run(callback, token);
    const { user } = principal;
    const { clock, service, settings } = this.#backend;
    const nowMs = clock.monotonicMs();
    const known = this.#issued.get(user);
    if (known?.passwordHash === passwordHash && known.untilMs > nowMs) {
      if (known.waiting !== null) return void known.waiting.push(done);
      if (service.gate.access.ownerOf(known.id) === user) return done(known.text);
    }
    const { text, change } = makeLoginToken(user, passwordHash, TOKEN_MS);
    const waiting = [done];
    const issued: Issued = { id: change.token, text, passwordHash, untilMs: nowMs + TOKEN_MS / 2, waiting };
    this.#issued.set(user, issued);
    const finish: Done = (token) => {
      issued.waiting = null;
      for (const each of waiting) each(token);
    };
    service.write(
      [{ op: 'access', change }],
      // Several logins share this write, so it must not use the first caller's deadline.
      nowMs + settings.requestTimeoutMs,
      (outcome) => {
        if (!outcome.ok) return finish(outcome.error);
        if (outcome.results[0]?.status === 'ok') return finish(text);
        finish(new EtcdError('resourceExhausted', `kvraft: ${capacityError(change).message}`));
      },
      principal,
      { isGranted: true },
    );
  }
}
