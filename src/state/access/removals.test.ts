import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Grants } from '../../api/access-change.ts';
import { liftedBy, withoutRule, type AccessEdit } from '../../api/access-edits.ts';
import { createPrng, type Prng } from '../../base/prng.ts';
import { allDescriptions } from '../redis/descriptions.ts';
import { Permissions } from './permissions.ts';

type Role = Grants & { readonly name: string };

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
function* removals(roles: readonly Role[]): Generator<readonly [AccessEdit, readonly Role[]]> {
  for (const [at, role] of roles.entries()) {
    const others = roles.toSpliced(at, 1);
    yield [{ role: role.name, grants: null }, others];
    yield [{ user: 'ada', roles: others.map(({ name }) => name) }, others];
    for (const field of ['read', 'write', 'manage', 'ranges', 'deny', 'allow', 'rules'] as const)
      for (const item of role[field]!.keys()) {
        const grants = { ...role, [field]: role[field]!.toSpliced(item, 1) };
        yield [{ role: role.name, grants }, roles.with(at, grants)];
      }
  }
}

function* users(): Generator<readonly [number, Role[]]> {
  for (let seed = 1; seed <= 600; seed++) {
    const prng = createPrng(seed);
    yield [seed, Array.from({ length: 1 + prng.below(3) }, (_, at) => drawRole(prng, `r${at}`))];
  }
}

const stateOf = (roles: readonly Role[]) => ({
  roles,
  users: [{ name: 'ada', roles: roles.map(({ name }) => name) }],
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
  assert.ok(counts.widening > 500 && counts.accepted > counts.widening, JSON.stringify(counts));
});

test('the removal of a rule that allows commands needs no consent, and adds no permission', () => {
  for (const [seed, roles] of users()) {
    const [role] = roles as [Role];
    for (const [at, rule] of role.rules!.entries()) {
      if (!rule.startsWith('+')) continue;
      const grants = { ...role, rules: withoutRule(role.rules!, at) };
      assert.deepEqual(liftedBy(stateOf(roles), { role: role.name, grants }), [], `seed ${seed}`);
      assert.ok(permissionsOf(roles.with(0, grants)).isSubsetOf(permissionsOf(roles)), `seed ${seed}`);
    }
  }
});

test('a role that restricts nothing but itself can be removed without consent', () => {
  const role = { name: 'r', read: [], write: [], manage: [], deny: ['keys'], rules: ['~app:*', '+@read'] };
  assert.deepEqual(liftedBy(stateOf([role]), { role: 'r', grants: null }), []);
});
