import assert from 'node:assert/strict';
import { spawn, spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { after, before, describe, test } from 'node:test';
import { kvraftIn, type CommandResult } from '../../support/command.ts';
import { ProcessCluster } from '../../support/processes.ts';
import { root } from '../../support/root.ts';

const KVRAFT = join(root, 'bin', 'kvraft.js');

describe('kvraft edit', () => {
  let cluster: ProcessCluster;
  let directory: string;
  let env: Record<string, string>;

  before(async () => {
    directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
    cluster = await ProcessCluster.create(1);
    cluster.startAll();
    await cluster.leader();
    env = { KVRAFT_SERVERS: `127.0.0.1:${cluster.address(0).ClientPort}`, TMPDIR: directory, VISUAL: '' };
  });
  after(async () => {
    await cluster[Symbol.asyncDispose]();
    rmSync(directory, { recursive: true, force: true });
  });

  const run = (...args: string[]): Promise<CommandResult> => kvraftIn({ env }, ...args);
  const value = async (key: string): Promise<string> => (await run('get', key)).stdout;

  /** Creates an editor command that runs a shell script with the file as `$1`. */
  function editor(name: string, script: string): string {
    const path = join(directory, `${name}.sh`);
    writeFileSync(path, script);
    return `sh ${path}`;
  }
  const put = (key: string, text: string): string =>
    `'${process.execPath}' '${KVRAFT}' put ${key} '${text}'\n`;
  const edit = (key: string, EDITOR: string): Promise<CommandResult> =>
    kvraftIn({ env: { ...env, EDITOR } }, 'edit', key);
  const drafts = (): string[] => readdirSync(directory).filter((name) => name.startsWith('kvraft-edit-'));

  test('writes the edited value and keeps the TTL', async () => {
    await run('put', 'app/config.json', '{}', '--ttl', '1h');
    // Like a real editor, this one adds a trailing newline that the value did not have.
    const add = editor('add', 'case $1 in *config.json) printf "[%s]\\n" "$(cat "$1")" > "$1";; esac');
    const { code, stdout, stderr } = await edit('app/config.json', add);
    assert.equal(code, 0, stderr);
    assert.match(stdout, /^OK \d+\n$/);
    assert.equal(await value('app/config.json'), '[{}]');
    assert.match((await run('get', 'app/config.json', '--json')).stdout, /"ttl":3[56]\d{5}\}/);
    assert.match((await edit('app/config.json', 'true')).stderr, /nothing was changed/);
    assert.equal((await edit('new', editor('new', 'echo first > "$1"'))).code, 0);
    assert.equal(await value('new'), 'first');
    assert.deepEqual(drafts(), [], 'no copy is left');
  });

  test('writes nothing if the editor fails, and rejects binary values', async () => {
    await run('put', 'kept', 'old');
    const failed = await edit('kept', editor('fail', 'echo new > "$1"; exit 3'));
    assert.equal(failed.code, 1);
    assert.match(failed.stderr, /exited with code 3: nothing was written/);
    assert.equal(await value('kept'), 'old');
    spawnSync(process.execPath, [KVRAFT, 'put', 'bytes', '-'], {
      input: Buffer.of(0, 255),
      env: { ...process.env, ...env },
    });
    const { code, stderr } = await edit('bytes', 'true');
    assert.equal(code, 2);
    assert.match(stderr, /the value of "bytes" is not UTF-8 text/);
  });

  test('keeps both versions if another client changes, creates or deletes the key during the edit', async () => {
    await run('put', 'changed', 'old');
    await run('put', 'deleted', 'old');
    const scripts: [key: string, meanwhile: string, theirs: string][] = [
      ['changed', put('changed', 'theirs'), 'theirs'],
      ['made', put('made', 'theirs'), 'theirs'],
      ['deleted', `'${process.execPath}' '${KVRAFT}' delete deleted\n`, ''],
    ];
    for (const [key, meanwhile, theirs] of scripts) {
      const { code, stderr } = await edit(key, editor(key, `${meanwhile}echo mine > "$1"`));
      assert.equal(code, 1, stderr);
      assert.match(stderr, /another client changed/);
      const [, path = ''] = /your text is saved in (.*)/.exec(stderr) ?? [];
      assert.equal(readFileSync(path, 'utf8'), 'mine\n');
      assert.equal(await value(key), theirs);
    }
  });

  const hasScript = spawnSync('script', ['--version']).status === 0;
  test('prompts on a terminal for how to resolve a conflict', { skip: !hasScript }, async () => {
    const once = join(directory, 'once');
    // Another client writes the key during the first edit.
    const both = editor(
      'both',
      `if [ -e ${once} ]; then cat "$2" >> "$1"; else touch ${once}; ${put('asked', 'theirs')}echo mine > "$1"; fi`,
    );
    const answers: [answer: string, result: string][] = [
      ['w', 'mine'],
      ['e', 'mine\ntheirs'],
      ['s', 'theirs'],
    ];
    for (const [answer, result] of answers) {
      rmSync(once, { force: true });
      await run('put', 'asked', 'old');
      const command = `'${process.execPath}' '${KVRAFT}' edit asked`;
      const terminal = spawn('script', ['-qec', command, '/dev/null'], {
        env: { ...process.env, ...env, EDITOR: both, TERM: 'dumb' },
        stdio: ['pipe', 'pipe', 'inherit'],
      });
      let output = '';
      terminal.stdout.on('data', (chunk: Buffer) => {
        const isAsked = output.includes('[s]top?');
        output += chunk.toString();
        if (!isAsked && output.includes('[s]top?')) terminal.stdin.write(`${answer}\n`);
      });
      await text(terminal.stdout);
      assert.equal(await value('asked'), result, output);
      assert.ok(existsSync(once));
    }
  });
});
