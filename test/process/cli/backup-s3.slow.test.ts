import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { after, afterEach, before, describe, test } from 'node:test';
import {
  CreateBucketCommand,
  ListMultipartUploadsCommand,
  ListObjectVersionsCommand,
  PutBucketVersioningCommand,
} from '@aws-sdk/client-s3';
import { createS3Client } from '#dist/backup/storage/s3-client.js';
import { S3Storage } from '#dist/backup/storage/s3.js';
import { connect } from '#dist/client/index.js';
import { Command, kvraft, kvraftIn, Program } from '../../support/command.ts';
import { ProcessCluster, until } from '../../support/processes.ts';
import { programFile, whyWithout } from '../../support/programs.ts';
import { root } from '../../support/root.ts';
import { BUCKET, startS3, type S3Server } from '../../support/s3.ts';

const STALL_MS_MAX = 3_000;
const threeParts = randomBytes(17 * 2 ** 20);

async function* streamOf(bytes: Buffer, failure?: Error): AsyncGenerator<Buffer> {
  yield bytes;
  if (failure) throw failure;
}

const storageAt = async (path: string, { signal } = new AbortController()): Promise<S3Storage> =>
  new S3Storage(await createS3Client(STALL_MS_MAX), BUCKET, path, signal);

async function namesIn(storage: S3Storage): Promise<string[]> {
  const names = [];
  for await (const { name } of storage.list()) names.push(name);
  return names;
}

async function succeeds(...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await kvraft(...args);
  assert.equal(code, 0, stderr);
  return stdout;
}

async function started(): Promise<ProcessCluster> {
  const cluster = await ProcessCluster.create(1);
  cluster.startAll();
  await cluster.leader();
  return cluster;
}

const clientOf = (cluster: ProcessCluster) =>
  connect({ servers: `127.0.0.1:${cluster.address(0).ClientPort}` });

describe('backups in S3', { skip: whyWithout('weed', 'age', 'age-keygen') }, () => {
  let s3: S3Server;
  before(async () => void (s3 = await startS3()));
  after(() => s3[Symbol.asyncDispose]());
  afterEach(async () => {
    assert.deepEqual(s3.faults.splice(0), [], 'every fault was injected');
    const { Uploads = [] } = await s3.direct.send(new ListMultipartUploadsCommand({ Bucket: BUCKET }));
    assert.deepEqual(Uploads, [], 'no upload is left incomplete');
  });

  test('uploads and downloads survive errors, resets, stalls and lost responses', async () => {
    const storage = await storageAt('a b+ü%20/');
    s3.faults.push(
      [/partNumber=1/, 'throttle'],
      [/partNumber=2/, 'reset'],
      [/partNumber=3/, 'stall'],
      [/POST.*uploadId/, 'late error'],
      [/POST.*uploadId/, 'lose response'],
      [/POST.*uploadId/, 'unknown upload'],
      [/GET/, 'cut body'],
      [/GET/, 'throttle'],
      [/GET/, 'stall body'],
    );
    await storage.write('x', streamOf(threeParts));
    assert.ok(threeParts.equals(await buffer(storage.read('x'))));
    assert.deepEqual(await namesIn(storage), ['x']);
  });

  test('a failed or interrupted upload is aborted, and leaves the old object', async () => {
    const interrupted = new AbortController();
    const storage = await storageAt('failed/', interrupted);
    await storage.write('x', streamOf(Buffer.from('old')));
    const lost = new Error('the server is gone');
    await assert.rejects(storage.write('x', streamOf(threeParts, lost)), lost);
    for (const request of [/partNumber=2/, /POST.*uploadId/]) {
      s3.faults.push([request, 'deny']);
      await assert.rejects(
        storage.write('x', streamOf(threeParts)),
        /cannot write s3:\/\/backups\/failed\/x: .*AccessDenied/,
      );
    }
    s3.faults.push([/partNumber=3/, 'stall']);
    const writing = storage.write('x', streamOf(threeParts));
    await until('the upload stalls', async () => s3.faults.length === 0);
    interrupted.abort();
    await assert.rejects(writing, { code: 'ABORTED' });
    assert.equal(String(await buffer((await storageAt('failed/')).read('x'))), 'old');
  });

  test('a download does not resume in an object that was replaced', async () => {
    const storage = await storageAt('replaced/');
    await storage.write('x', streamOf(randomBytes(500_000)));
    s3.faults.push([/GET/, 'stall body']);
    const chunks = storage.read('x');
    await chunks[Symbol.asyncIterator]().next();
    await storage.write('x', streamOf(randomBytes(500_000)));
    await assert.rejects(buffer(chunks), /replaced during the download/);
  });

  test('a listing has all pages, and no objects of subdirectories', async () => {
    const storage = await storageAt('many/');
    const names = Array.from({ length: 1_002 }, (_, at) => String(at)).sort();
    for (const name of [...names, 'inner/x']) await storage.write(name, streamOf(Buffer.alloc(0)));
    s3.faults.push([/continuation-token/, 'throttle']);
    assert.deepEqual(await namesIn(storage), names);
  });

  test('an encrypted backup can be verified and restored, and interoperates with age', async () => {
    await using source = await started();
    await using target = await started();
    await using writer = await clientOf(source);
    const values = Array.from({ length: 20 }, () => randomBytes(500_000));
    for (const [at, value] of values.entries()) await writer.put(`k/${at}`, value);
    const [key, plain] = [join(source.folder, 'key.txt'), join(source.folder, 'plain.kvb')];
    execFileSync(programFile('age-keygen'), ['-o', key], { stdio: 'ignore' });
    const recipient = execFileSync(programFile('age-keygen'), ['-y', key], { encoding: 'utf8' }).trim();
    const url = 's3://backups/one/monday.kvb.age';
    const backup = ['backup', url, '--config', source.configFile, '--recipient', recipient];
    s3.faults.push([/POST/, 'deny']);
    const denied = await kvraft(...backup);
    assert.equal(denied.code, 2, denied.stderr);
    await succeeds(...backup);
    assert.match(await succeeds('backup', '--verify', url, '--identity', key), /keys +20/);
    const locked = await kvraft('backup', '--verify', url);
    assert.equal(locked.code, 2);
    assert.match(locked.stderr, /^kvraft: s3:.* is encrypted.*\n$/);

    const restore = ['restore', url, '--config', target.configFile, '--identity', key];
    s3.faults.push([/GET/, 'cut body']);
    await succeeds(...restore);
    await using reader = await clientOf(target);
    await reader.delete('k/7');
    await succeeds(...restore, '--prefix', 'k/');
    for (const [at, value] of values.entries()) assert.ok(value.equals((await reader.get(`k/${at}`))!.value));

    const storage = await storageAt('one/');
    execFileSync(programFile('age'), ['-d', '-i', key, '-o', plain], {
      input: await buffer(storage.read('monday.kvb.age')),
    });
    execFileSync(programFile('age'), ['-r', recipient, '-o', `${plain}.age`, plain]);
    const described = await succeeds('backup', '--verify', `${plain}.age`, '--identity', key, '--json');
    assert.equal(JSON.parse(described).fileBytes, readFileSync(`${plain}.age`).length);
    assert.match((await kvraft('backup', '--verify', 's3://backups/one')).stderr, /end it with a slash/);
    await storage.write('altered', streamOf(readFileSync(`${plain}.age`).fill(0, 100_000, 100_100)));
    const altered = await kvraft('backup', '--verify', 's3://backups/one/altered', '--identity', key);
    assert.equal(altered.code, 3, altered.stderr);

    const clientOnly = join(root, 'dist', 'kvraft-client', 'bin', 'kvraft.js');
    const verified = await new Program(clientOnly, ['backup', '--verify', url, '--identity', key]).ended();
    assert.deepEqual([verified.code, verified.stderr], [0, '']);
  });

  test('scheduled backups continue after failures, and apply retention', async () => {
    await using cluster = await started();
    await succeeds('put', 'k', 'v', '--config', cluster.configFile);
    const url = 's3://backups/scheduled';
    s3.faults.push([/PUT/, 'deny'], [/DELETE/, 'deny']);
    using backups = new Command('backup', url, '--every=1s', '--keep=1', '--config', cluster.configFile);
    await until('four backups are taken', async () => backups.stderr.split('backed up').length > 4);
    backups.process.kill('SIGTERM');
    assert.match((await backups.ended()).stderr, /backup failed.*cannot write.*old backups remain/s);
    const listed = JSON.parse(await succeeds('backup', '--list', url, '--json')).backups as {
      location: string;
    }[];
    assert.ok(listed.length <= 2);
    assert.ok((await succeeds('backup', '--verify', `${url}/`)).startsWith(listed.at(-1)!.location));
  });

  test('a schedule warns once about a versioned bucket, and leaves the old versions', async () => {
    const Bucket = 'versioned';
    await s3.direct.send(new CreateBucketCommand({ Bucket }));
    await s3.direct.send(
      new PutBucketVersioningCommand({ Bucket, VersioningConfiguration: { Status: 'Enabled' } }),
    );
    await using cluster = await started();
    await succeeds('put', 'k', 'v', '--config', cluster.configFile);
    using backups = new Command(
      'backup',
      `s3://${Bucket}/a/`,
      '--every=1s',
      '--keep=1',
      '--config',
      cluster.configFile,
    );
    await until('four backups are taken', async () => backups.stderr.split('backed up').length > 4);
    backups.process.kill('SIGTERM');
    const { stderr } = await backups.ended();
    assert.equal(
      stderr.match(/warning: .* is versioned.*"Prefix":"a\/".*NoncurrentDays/g)?.length,
      1,
      stderr,
    );
    const { Versions = [] } = await s3.direct.send(new ListObjectVersionsCommand({ Bucket }));
    assert.ok(Versions.length >= 4);
  });

  test('credentials can come from a profile', async () => {
    await using cluster = await ProcessCluster.create(1);
    const file = join(cluster.folder, 'credentials');
    const { AWS_ACCESS_KEY_ID: id, AWS_SECRET_ACCESS_KEY: secret } = process.env;
    writeFileSync(file, `[ops]\r\naws_access_key_id = ${id}\r\naws_secret_access_key = ${secret}\r\n`);
    const env = {
      AWS_ACCESS_KEY_ID: '',
      AWS_SECRET_ACCESS_KEY: '',
      AWS_PROFILE: 'ops',
      AWS_SHARED_CREDENTIALS_FILE: file,
    };
    const { code, stderr } = await kvraftIn({ env }, 'backup', '--list', 's3://backups');
    assert.deepEqual([code, stderr], [0, 'no backups in s3://backups\n']);
  });

  test('errors name the object and the cause', async () => {
    s3.faults.push([/down/, 'reset']);
    for (const [url, env, exitCode, cause] of [
      ['s3://backups/none', {}, 1, /NoSuchKey/],
      ['s3://no-bucket/x', {}, 1, /NoSuchBucket/],
      ['s3://backups/x', { AWS_SECRET_ACCESS_KEY: 'wrong' }, 2, /SignatureDoesNotMatch/],
      ['s3://backups/x', { AWS_ACCESS_KEY_ID: '' }, 1, /set AWS_ACCESS_KEY_ID/],
      ['s3://backups/down', { AWS_MAX_ATTEMPTS: '1' }, 4, /socket hang up|ECONNRESET/],
    ] as const) {
      const { code, stderr } = await kvraftIn({ env }, 'backup', '--verify', url);
      assert.equal(code, exitCode, stderr);
      assert.ok(stderr.startsWith(`kvraft: cannot read ${url}: `), stderr);
      assert.match(stderr, cause);
    }
  });
});
