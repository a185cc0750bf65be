import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Grants, RoleChange } from '../../../api/access-change.ts';
import { withoutRule } from '../../../api/access-edits.ts';
import { createPrng, type Prng } from '../../../base/prng.ts';
import { Permissions } from '../../../state/access/permissions.ts';
import { allDescriptions } from '../../../state/redis/descriptions.ts';
import { quick } from '#test/support/full.js';
import { liftedBy, liftRefusal, type UsersAndRoles } from './restrictions.ts';

type Role = Grants & { readonly name: string };

const SEEDS = quick ? 25 : 600;
const PATTERNS = ['~app:*', '%R~*', '%W~log:*', '~*', '&news'];
const COMMAND_RULES = ['@all', '@read', '@write', '@dangerous', 'get', 'set', 'keys', 'select', 'config|get']
  .flatMap((name) => [`+${name}`, `-${name}`])
  .concat('+select|1');
const COMMANDS = ['get', 'set', 'del', 'keys', 'flushall', 'config|get', 'info'];
const KEYS = ['redis/0/app:1', 'redis/1/app:1', 'redis/0/log:1', 'plain'];

const facts = { databases: () => 16, describe: (command: string) => allDescriptions().get(command) };

function drawRole(prng: Prng, name: string): Role {
  const some = <T>(items: readonly T[], max: number): T[] =>
    Array.from({ length: prng.below(max + 1) }, () => items[prng.below(items.length)]!);
  const rarely = <T>(items: readonly T[]): T[] => (prng.chance(0.3) ? some(items, 2) : []);
  return {
    name,
    read: rarely(['redis/', 'plain']),
    write: rarely(['redis/0/', 'plain']),
    manage: prng.chance(0.05) ? [''] : [],
    ranges: rarely([{ start: 'redis/0/a', end: 'redis/0/b', right: 'write' } as const]),
    deny: rarely(['keys', 'flushall', 'config']),
    allow: rarely(['info', 'config|get']),
    rules: [...some(PATTERNS, 2), ...some(COMMAND_RULES, 3)],
  };
}

/** Everything that a user with these roles can do, by the rules of the state machine. */
function permissionsOf(roles: readonly Role[]): Set<string> {
  const own = new Permissions(roles, facts);
  const all = new Set<string>();
  const runnable = COMMANDS.filter((command) => !own.denies(command));
  for (const command of runnable) if (own.administers(command)) all.add(`administer ${command}`);
  for (const key of KEYS)
    for (const right of ['read', 'write'] as const) {
      if (own.may(right, key)) all.add(`${right} ${key}`);
      if (!own.mayUse(right, key)) continue;
      for (const command of runnable) all.add(`${command} to ${right} ${key}`);
      if (own.maySelect(1)) all.add(`select, and ${right} ${key}`);
    }
  return all;
}

/** Each way to remove one thing, with the roles that the user has afterwards. */
function* removals(roles: readonly Role[]): Generator<readonly [RoleChange, readonly Role[]]> {
  for (const [at, role] of roles.entries()) {
    const others = roles.toSpliced(at, 1);
    yield [{ action: 'remove-role', role: role.name }, others];
    yield [{ action: 'set-user', user: 'ada', roles: others.map(({ name }) => name) }, others];
    for (const field of ['read', 'write', 'manage', 'ranges', 'deny', 'allow', 'rules'] as const)
      for (const item of role[field]!.keys()) {
        const grants = { ...role, [field]: role[field]!.toSpliced(item, 1) };
        yield [{ action: 'set-role', role: role.name, grants }, roles.with(at, grants)];
      }
  }
}

function* users(): Generator<readonly [number, Role[]]> {
  for (let seed = 1; seed <= SEEDS; seed++) {
    const prng = createPrng(seed);
    yield [seed, Array.from({ length: 1 + prng.below(3) }, (_, at) => drawRole(prng, `r${at}`))];
  }
}

const stateOf = (roles: readonly Role[], own = roles.map(({ name }) => name)): UsersAndRoles => ({
  roles: new Map(roles.map((role) => [role.name, role])),
  users: new Map([['ada', { roles: own }]]),
});

test('no removal of a rule or a role adds a permission, unless it needs consent', () => {
  const counts = { accepted: 0, widening: 0 };
  for (const [seed, roles] of users()) {
    const before = permissionsOf(roles);
    for (const [edit, after] of removals(roles)) {
      const gained = [...permissionsOf(after).difference(before)];
      if (gained.length > 0) counts.widening++;
      if (liftedBy(stateOf(roles), edit).length > 0) continue;
      counts.accepted++;
      assert.deepEqual(gained, [], `seed ${seed}: ${JSON.stringify({ roles, edit })}`);
    }
  }
  assert.ok(counts.widening > SEEDS * 0.8 && counts.accepted > counts.widening, JSON.stringify(counts));
});

test('the removal of a rule that allows commands needs no consent, and adds no permission', () => {
  for (const [seed, roles] of users()) {
    const [role] = roles as [Role];
    for (const [at, rule] of role.rules!.entries()) {
      if (!rule.startsWith('+')) continue;
      const grants = { ...role, rules: withoutRule(role.rules!, at) };
      assert.deepEqual(
        liftedBy(stateOf(roles), { action: 'set-role', role: role.name, grants }),
        [],
        `seed ${seed}`,
      );
      assert.ok(permissionsOf(roles.with(0, grants)).isSubsetOf(permissionsOf(roles)), `seed ${seed}`);
    }
  }
});

const roleOf = (name: string, grants: Partial<Grants>): Role => ({
  name,
  read: [],
  write: [],
  manage: [],
  ...grants,
});
const setRole = (role: Role): RoleChange => ({ action: 'set-role', role: role.name, grants: role });

test('a change from which no user gains, or only by a new rule, needs no consent', () => {
  const reader = roleOf('r', { deny: ['keys'], rules: ['~app:*', '+@read'] });
  const twin = { ...reader, name: 'twin' };
  const cases: readonly (readonly [UsersAndRoles, RoleChange])[] = [
    [stateOf([reader]), { action: 'remove-role', role: 'r' }],
    [stateOf([reader, twin]), { action: 'remove-role', role: 'r' }],
    [stateOf([reader], []), setRole(roleOf('r', { write: [''] }))],
    [stateOf([reader, twin], ['r']), { action: 'set-user', user: 'ada', roles: ['twin'] }],
    [stateOf([reader]), setRole({ ...reader, rules: ['~app:*', '+@write'] })],
    [
      stateOf([roleOf('r', { rules: ['~*', '+@write', '-get'] })]),
      setRole(roleOf('r', { rules: ['~*', '+@write'] })),
    ],
  ];
  for (const [state, change] of cases) assert.deepEqual(liftedBy(state, change), [], JSON.stringify(change));
});

test('another order of rules, a first argument and a lost renaming count as gains', () => {
  const app = roleOf('app', { rules: ['~*', '+get', '+select|1'] });
  const remove = { action: 'remove-role', role: 'r' } as const;
  for (const [grants, change, gained] of [
    [{ rules: ['+@all', '-get'] }, setRole(roleOf('r', { rules: ['-get', '+@all'] })), 'get'],
    [{ rules: ['+@all', '-select'] }, remove, 'select|1'],
    [{ rename: [['get', 'secret']] }, remove, 'get'],
  ] as const)
    assert.deepEqual(liftedBy(stateOf([app, roleOf('r', grants)]), change), [
      `the role "r" would no longer keep the user "ada" from running ${gained}`,
    ]);
});

test('changes that lift a restriction only together are refused', () => {
  const [a, b] = ['a', 'b'].map((name) => roleOf(name, { write: [''], deny: ['flushall'] })) as [Role, Role];
  const changes = [a, b].map((role) => setRole({ ...role, deny: [] }));
  for (const change of changes) assert.equal(liftRefusal(stateOf([a, b]), [change]), null);
  assert.match(String(liftRefusal(stateOf([a, b]), changes)), /"b" would no longer keep .* flushall/);
});

test('a + rule that moves to another role is not a new grant', () => {
  const data = roleOf('data', { write: ['redis/'] });
  const { users, roles } = stateOf([data, roleOf('noflush', { rules: ['+@all', '-flushall'] })]);
  const state = {
    users,
    roles: new Map(roles).set('nokeys', roleOf('nokeys', { rules: ['+@all', '-keys'] })),
  };
  assert.deepEqual(liftedBy(state, { action: 'set-user', user: 'ada', roles: ['data', 'nokeys'] }), [
    'the role "noflush" would no longer keep the user "ada" from running flushall',
  ]);
});
