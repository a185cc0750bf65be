import assert from 'node:assert/strict';
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { connect, createServer, type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { Command, kvraft, type CommandResult } from '../../support/command.ts';
import { full } from '../../support/full.ts';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster, until } from '../../support/processes.ts';
import { root } from '../../support/root.ts';

const KVRAFT = join(root, 'bin', 'kvraft.js');

describe('client commands', () => {
  let cluster: ProcessCluster;
  let directory: string;
  let servers: string[];

  before(async () => {
    directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
    cluster = await ProcessCluster.create(1);
    cluster.startAll();
    await cluster.leader();
    servers = ['--servers', `127.0.0.1:${cluster.address(0).ClientPort}`];
  });
  after(async () => {
    await cluster[Symbol.asyncDispose]();
    rmSync(directory, { recursive: true, force: true });
  });

  const run = (command: string, ...args: string[]): Promise<CommandResult> =>
    kvraft(command, ...servers, ...args);

  /** Runs a command with the given standard input and returns its output as bytes. */
  async function pipe(input: string | Buffer, ...args: string[]): Promise<{ code: number; stdout: Buffer }> {
    const child = spawn(process.execPath, [KVRAFT, ...args, ...servers], { stdio: ['pipe', 'pipe', 'pipe'] });
    const chunks: Buffer[] = [];
    child.stdout.on('data', (chunk: Buffer) => chunks.push(chunk));
    child.stdin.on('error', () => undefined);
    child.stdin.end(input);
    const code = await new Promise<number>((resolve) => child.on('close', (code) => resolve(code ?? -1)));
    return { code, stdout: Buffer.concat(chunks) };
  }

  test('binary values round-trip unchanged', async () => {
    const bytes = Buffer.from(Array.from({ length: 256 * 40 }, (_, i) => i % 256));
    assert.equal((await pipe(bytes, 'put', 'bytes', '-')).code, 0);
    assert.deepEqual((await pipe('', 'get', 'bytes')).stdout, bytes);
    const { stdout } = await run('get', 'bytes', '--json');
    const entry = JSON.parse(stdout) as { key: string; valueBase64: string };
    assert.equal(entry.key, 'bytes');
    assert.deepEqual(Buffer.from(entry.valueBase64, 'base64'), bytes);
  });

  test(
    'a failed or short write to standard output fails the command',
    { skip: !existsSync('/dev/full') },
    async () => {
      assert.equal((await pipe('x'.repeat(10_000), 'put', 'long', '-')).code, 0);
      // Simulate a full disk, and a nearly full one by limiting the file size.
      for (const script of ['exec "$@" > /dev/full', 'ulimit -f 1; exec "$@" > "$0"']) {
        const command = [process.execPath, KVRAFT, 'get', 'long', ...servers];
        const { status, stderr } = spawnSync('sh', ['-c', script, join(directory, 'long'), ...command], {
          encoding: 'utf8',
        });
        assert.equal(status, 1, `${script}: ${stderr}`);
        assert.match(stderr, /^kvraft: (ENOSPC|EFBIG): .*\n$/);
      }
    },
  );

  test('a command whose output pipe is closed exits silently with code 1', async () => {
    using watch = new Command('watch', ...servers, '--from-version', '1');
    watch.process.stdout?.destroy();
    await run('put', 'unread', 'value');
    const { code, stderr } = await watch.ended();
    assert.deepEqual({ code, stderr }, { code: 1, stderr: '' });
  });

  test('put-hash prints the previous value, which is the hash of all earlier calls', async () => {
    assert.equal((await run('put-hash', 'chain', 'a')).stdout, '');
    // The standard FNV-1a hash of "a".
    assert.equal((await run('put-hash', 'chain', 'b')).stdout, String(0xe40c292c));
    const { stdout } = await run('put-hash', 'chain', 'c', '--json');
    assert.match(stdout, /^\{"previous":"\d+","version":\d+\}\n$/);
  });

  test('incr, touch and getset print machine-readable results', async () => {
    const outputs: [args: string[], output: RegExp][] = [
      [['incr', 'count'], /^1\n$/],
      [['increment', 'count', '5', '--ttl', '1h'], /^6\n$/],
      [['incr', 'count', '-2', '--json'], /^\{"value":"4","version":\d+\}\n$/],
      [['touch', 'count', '1h'], /^OK \d+\n$/],
      [['get', 'count', '--json'], /"ttl":3[56]\d{5}\}/],
      [['touch', 'count', 'never', '--json'], /^\{"version":\d+\}\n$/],
      [['get', 'count', '--json'], /"version":\d+\}/],
      [['getset', 'count', 'a text'], /^4$/],
      [['getset', 'absent', 'a'], /^$/],
      [['getset', 'absent', 'b', '--json'], /^\{"previous":"a","version":\d+\}\n$/],
    ];
    for (const [args, output] of outputs) {
      const { code, stdout, stderr } = await run(args[0] ?? '', ...args.slice(1));
      assert.equal(code, 0, stderr);
      assert.match(stdout, output);
    }
    const refused: [args: string[], code: number, message: RegExp][] = [
      [['incr', 'count'], 1, /"count" is not an integer/],
      [['incr', 'count', 'much'], 2, /the increment must be a whole number/],
      [['touch', 'none', '1h'], 1, /key "none" not found/],
      [['touch', 'count', 'soon'], 2, /a duration is a number/],
      [['touch', 'count'], 2, /missing required argument 'ttl'/],
    ];
    for (const [args, code, message] of refused) {
      const { code: actual, stderr } = await run(args[0] ?? '', ...args.slice(1));
      assert.equal(actual, code, stderr);
      assert.match(stderr, message);
    }
  });

  test('exit codes distinguish negative results, usage errors and outages', async () => {
    const [unused = 0] = await freePorts(1);
    const unreachable = ['--servers', `127.0.0.1:${unused}`, '--timeout', '2s'];
    assert.equal((await run('put', 'key', 'value')).code, 0);
    const cases: [Promise<CommandResult>, number, RegExp][] = [
      [run('get', 'none'), 1, /key "none" not found/],
      [run('put', 'key', 'other', '--if-absent'), 1, /"key" already exists/],
      [run('put', 'key', 'other', '--if-absent', '--if-version', '1'), 2, /cannot be used together/],
      [run('put', 'key', 'other', '--ttl', 'soon'), 2, /a duration is a number/],
      [run('put', 'k'.repeat(300), 'value'), 1, /key/],
      [kvraft('get', 'key', ...unreachable), 4, /is unreachable/],
      [kvraft('get', 'key', '--servers', 'nonsense'), 2, /invalid server address/],
    ];
    for (const [result, code, message] of cases) {
      const { code: actual, stderr } = await result;
      assert.equal(actual, code, stderr);
      assert.match(stderr, message);
      assert.doesNotMatch(stderr, /\n +at /);
    }
  });

  test('watch replays past changes, and lock releases the lock when it is terminated', async () => {
    const alone = await ProcessCluster.create(1);
    try {
      alone.startAll();
      await alone.leader();
      const address = `127.0.0.1:${alone.address(0).ClientPort}`;
      await kvraft('put', 'key', 'value', '--servers', address);
      using watch = new Command('watch', '--servers', address, '--from-version', '1');
      await until('the watch is connected', () => Promise.resolve(watch.stdout.includes('key')));
      // The outer shell exits immediately, while its child takes time to exit.
      const job = `sh -c 'trap "sleep 0.5; echo ended; exit" TERM; echo ready; sleep 60 & wait'; true`;
      // Closing a terminal may send only SIGHUP.
      for (const signal of ['SIGTERM', 'SIGHUP'] as const) {
        using lock = new Command('lock', '--servers', address, 'job', '--', 'sh', '-c', job);
        await until('the lock is held', () => Promise.resolve(lock.stdout.includes('ready')));
        lock.process.kill(signal);
        // All processes of the command exit before the lock is released.
        const { code, stdout } = await lock.ended();
        assert.equal(code, 128 + 15);
        assert.match(stdout, /ended/);
        assert.equal((await kvraft('get', 'job', '--servers', address)).code, 1);
      }
    } finally {
      await alone[Symbol.asyncDispose]();
    }
  });

  test('the shell runs the lines of standard input and stops at the first failure', async () => {
    const script = `put "a key" 'its value'\n# a remark\n\nget "a key"\nrange --prefix "a k"\nnonsense\nput never run\n`;
    const { code, stdout } = await pipe(script, 'shell');
    assert.equal(code, 2);
    assert.match(stdout.toString(), /^OK \d+\nits value\na key\tits value\n$/);
    assert.equal((await run('get', 'never')).code, 1);
  });

  const storeVersion = async (): Promise<number> =>
    (await until('the server responds', () => cluster.status(0))).version;

  /** Runs a load, and kills it when the server has applied a batch. A relay holds back the acknowledgement. */
  async function loadOneBatch(file: string): Promise<void> {
    const before = await storeVersion();
    await using relay = createServer((client) => {
      const server = connect(cluster.address(0).ClientPort, '127.0.0.1');
      for (const socket of [client, server]) socket.on('error', () => undefined);
      client.on('close', () => server.destroy()).pipe(server);
      server.on('data', (reply: Buffer) => {
        server.pause();
        void storeVersion().then((version) => {
          if (version > before) load.process.kill('SIGKILL');
          else client.write(reply, () => server.resume());
        });
      });
    });
    await once(relay.listen(0, '127.0.0.1'), 'listening');
    using load = new Command('load', '--servers', `127.0.0.1:${(relay.address() as AddressInfo).port}`, file);
    const { signal, stderr } = await load.ended();
    assert.equal(signal, 'SIGKILL', stderr);
    assert.ok((await storeVersion()) > before, 'the load has made progress');
  }

  test('a load that is killed repeatedly applies every line exactly once', async () => {
    const file = join(directory, 'lines.jsonl');
    const lines = 8_000;
    // Append to each key many times, so that a duplicated, missing or reordered line is detected.
    const text = Array.from({ length: lines }, (_, i) =>
      JSON.stringify({ op: 'append', key: `load/${i % 7}`, value: `${i};` }),
    ).join('\n');
    writeFileSync(file, text);
    for (let kills = 1; kills <= (full ? 5 : 2); kills++) await loadOneBatch(file);
    const { code, stdout, stderr } = await run('load', file);
    assert.equal(code, 0, stderr);
    assert.match(stdout, /^loaded \d+ lines of .*, resuming at line \d+\n$/);
    for (let key = 0; key < 7; key++) {
      const expected = Array.from({ length: lines }, (_, i) => (i % 7 === key ? `${i};` : '')).join('');
      assert.equal((await pipe('', 'get', `load/${key}`)).stdout.toString(), expected);
    }
  });

  test('a file can be loaded again after a completed load', async () => {
    const files = ['A', 'B'].map((value) => {
      const file = join(directory, `settings-${value}.jsonl`);
      writeFileSync(file, `{"key": "setting", "value": "${value}"}\n`);
      return file;
    });
    const [a = '', b = ''] = files;
    for (const file of [a, b, a, a]) {
      const { code, stdout } = await run('load', file);
      assert.deepEqual([code, stdout], [0, `loaded 1 line of ${file}\n`]);
    }
    assert.equal((await run('get', 'setting')).stdout, 'A');
    await run('delete', 'setting');
    assert.equal((await run('load', a, '--again')).code, 0);
    assert.equal((await run('get', 'setting')).stdout, 'A');
    // Version 0.1.0 left this marker after a completed load.
    const mark = `.kvraft/load/${createHash('sha256').update(readFileSync(b)).digest('hex').slice(0, 32)}`;
    await run('put', mark, JSON.stringify({ offset: 1, lines: 1, done: true }));
    await run('load', b);
    assert.equal((await run('get', 'setting')).stdout, 'B');
    assert.equal((await run('get', mark)).code, 1, 'a completed load leaves no marker');
  });

  test('load and export accept - and named pipes', async () => {
    await run('put', 'piped/one', '1');
    const exported = await run('export', '-', '--prefix', 'piped/', '--quiet');
    assert.match(exported.stdout, /^\{"key":"piped\/one","value":"1","version":\d+\}\n$/);
    const lines = '{"key": "piped/two", "value": "2"}\n'.repeat(3);
    assert.equal((await pipe(lines, 'load', '-')).stdout.toString(), 'loaded 3 lines of standard input\n');
    assert.equal((await run('get', 'piped/two')).stdout, '2');
    const fifo = join(directory, 'fifo');
    execFileSync('mkfifo', [fifo]);
    const [loaded] = await Promise.all([run('load', fifo), writeFile(fifo, lines)]);
    assert.equal(loaded.stdout, `loaded 3 lines of ${fifo}\n`);
    const reader = readFile(fifo, 'utf8');
    assert.equal((await run('export', fifo, '--prefix', 'piped/')).code, 0);
    assert.match(await reader, /^\{"key":"piped\/one".*\n\{"key":"piped\/two".*\n$/);
    assert.ok(statSync(fifo).isFIFO(), 'the pipe was not replaced by a file');
    assert.deepEqual(
      readdirSync('.').filter((name) => name.startsWith('-')),
      [],
    );
  });

  test('internal keys are shown only if their prefix is requested', async () => {
    const mark = '.kvraft/load/0123';
    const { version } = JSON.parse((await run('put', mark, 'mark', '--json')).stdout) as { version: number };
    await run('put', '.kvraft/mine', 'own');
    await run('put', '.kvraftless', 'other');
    const keys = async (...args: string[]): Promise<string[]> =>
      (await run('range', '--keys-only', ...args)).stdout.trimEnd().split('\n');
    assert.deepEqual(await keys('.kvraft'), ['.kvraft/mine', '.kvraftless']);
    assert.deepEqual(await keys('--start', '.kvraft', '--limit', '2'), ['.kvraft/mine', '.kvraftless']);
    assert.deepEqual(await keys('.kvraft/load/', '--limit', '1'), [mark]);
    const watched = await run('watch', '.kvraft', '--from-version', String(version), '--count', '2');
    assert.match(watched.stdout, /^put\t\d+\t\.kvraft\/mine\town\nput\t\d+\t\.kvraftless\tother\n$/);
    assert.doesNotMatch((await run('export')).stdout, /0123/);
    await run('delete', mark);
  });

  test('commands accept aliases, URLs and all version flags', async () => {
    assert.match((await run('set', 'typed/a', '1', '--ttl', '1h30m')).stdout, /^OK /);
    assert.equal((await run('range', 'typed/', '--prefix', 'typed/')).code, 2);
    const [, address = ''] = servers;
    for (const url of [`http://${address}`, `http://${address}/`])
      assert.equal((await kvraft('get', 'typed/a', '--servers', url)).stdout, '1');
    assert.match((await run('export', '--prefix', 'typed/')).stderr, /exported 1 key\n/);
    assert.equal((await run('del', 'typed/a')).stdout, 'DELETED\n');
    const versions = await Promise.all(
      [['-v'], ['-V'], ['--version'], ['get', '--version']].map((args) => kvraft(...args)),
    );
    for (const { stdout } of versions) assert.match(stdout, /^\d+\.\d+\.\d+\n$/);
    // In a later position the flag could be meant as a value, which must not be dropped silently.
    assert.equal((await run('put', 'typed/a', '--version')).code, 2);
  });

  test('nothing is loaded from a file with an invalid line', async () => {
    const file = join(directory, 'faulty.jsonl');
    writeFileSync(file, `${'{"key": "faulty", "value": "1"}\n'.repeat(600)}{"key": 1}\n`);
    const { code, stderr } = await run('load', file);
    assert.equal(code, 2);
    assert.match(stderr, /faulty\.jsonl:601: "key" must be a string, got 1; nothing was loaded/);
    assert.equal((await run('get', 'faulty')).code, 1);
  });

  test('an export can be loaded back, and an interrupted export can be resumed', async () => {
    await run('put', 'export/ä', 'schön');
    await pipe(Buffer.of(0, 255), 'put', 'export/bytes', '-');
    const file = join(directory, 'export.jsonl');
    const exported = await run('export', file, '--prefix', 'export/', '--quiet');
    assert.deepEqual([exported.code, exported.stderr], [0, '']);
    const lines = readFileSync(file, 'utf8');
    assert.equal(lines.trim().split('\n').length, 2);
    // Simulate a killed export: one complete line and part of the next.
    writeFileSync(`${file}.partial`, lines.slice(0, lines.indexOf('\n') + 10));
    assert.equal((await run('export', file, '--prefix', 'export/', '--resume')).code, 0);
    assert.equal(readFileSync(file, 'utf8'), lines);
    await run('delete', 'export/bytes');
    assert.equal((await run('load', file)).code, 0);
    assert.deepEqual((await pipe('', 'get', 'export/bytes')).stdout, Buffer.of(0, 255));
  });
});
