import assert from 'node:assert/strict';
import { test } from 'node:test';
import { groupFileBytes, groupLimitBytes, mayHaveHiddenLimit } from './process-limits.ts';

const reader = (own: string, files: Record<string, string>) => (path: string) =>
  path === '/proc/self/cgroup' ? own : (files[path.replace('/sys/fs/cgroup', '')] ?? '');
const limitWith = (own: string, files: Record<string, string>): number => groupLimitBytes(reader(own, files));

test('a limit can be hidden only from a private namespace that has none of its own', () => {
  const namespace = { '/cgroup.type': 'domain\n', '/memory.max': 'max\n' };
  assert.equal(mayHaveHiddenLimit(reader('0::/\n', namespace)), true);
  assert.equal(mayHaveHiddenLimit(reader('0::/\n', { ...namespace, '/memory.max': '400\n' })), false);
  assert.equal(mayHaveHiddenLimit(reader('0::/user\n', { '/user/cgroup.type': 'domain\n' })), false);
});

test('the files in memory are those of the group with the lowest limit', () => {
  const stats = {
    '/pod/memory.stat': 'anon 1\nshmem 70\nshmem_thp 2\n',
    '/pod/own/memory.stat': 'shmem 30\n',
  };
  const bytesWith = (limits: Record<string, string>) =>
    groupFileBytes(reader('0::/pod/own\n', { ...stats, ...limits }));
  assert.equal(bytesWith({ '/pod/memory.max': '900', '/pod/own/memory.max': '400' }), 30);
  assert.equal(bytesWith({ '/pod/memory.max': '400', '/pod/own/memory.max': '400' }), 70);
  assert.equal(bytesWith({}), null);
  const version1 = {
    '/memory/a/memory.limit_in_bytes': '400',
    '/memory/a/memory.stat': 'shmem 1\ntotal_shmem 5\n',
  };
  assert.equal(groupFileBytes(reader('4:memory:/a/b\n', version1)), 5);
});

test('the lowest memory limit on the path of a control group applies', () => {
  const own = '0::/outer/inner\n';
  assert.equal(limitWith(own, { '/outer/inner/memory.max': 'max\n' }), Infinity);
  for (const group of ['', '/outer', '/outer/inner'])
    for (const name of ['memory.max', 'memory.high']) {
      const files = {
        '/outer/memory.max': '900\n',
        '/other/memory.max': '1\n',
        [`${group}/${name}`]: '400\n',
      };
      assert.equal(limitWith(own, files), 400, `${group}/${name}`);
    }
  assert.equal(limitWith('0::/\n', { '/memory.max': '400\n' }), 400);
  assert.equal(limitWith('', {}), Infinity);
});

test('version 1 of control groups also reports the limit of an ancestor outside the container', () => {
  const own = '5:cpu:/other\n4:memory:/ecs/task/container\n0::/\n';
  assert.equal(limitWith(own, { '/memory/ecs/task/memory.limit_in_bytes': '400\n' }), 400);
  assert.equal(limitWith(own, { '/memory/memory.stat': 'rss 1\nhierarchical_memory_limit 300\n' }), 300);
});
