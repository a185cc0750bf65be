/** The S3 client against mocks of the published rules of object stores, and against proxies. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import { connect, type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable, type Duplex } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { test, type TestContext } from 'node:test';
import type { S3Client } from '@aws-sdk/client-s3';
import { openStorage } from '#dist/backup/storage/location.js';
import { S3Storage } from '#dist/backup/storage/s3.js';
import type { Storage } from '#dist/backup/storage/storage.js';
import { kvraftIn, Program } from '../../support/command.ts';
import { Authority } from '../../support/common/tls/authority.ts';
import { root } from '../../support/root.ts';
import { useEndpoint } from '../../support/s3.ts';

const MIB = 2 ** 20;
const EMPTY_LISTING = '<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>';

type Reply = readonly [status: number, body?: string, headers?: Record<string, string>];
/** Null drops the connection. */
type Rule = (request: IncomingMessage, body: Buffer) => Reply | null | Promise<Reply>;

const refusal = (status: number, code: string, message = 'refused'): Reply => [
  status,
  `<Error><Code>${code}</Code><Message>${message}</Message></Error>`,
];

const keyOf = ({ headers }: IncomingMessage): string | undefined =>
  /Credential=(\w+)/.exec(headers.authorization ?? '')?.[1];

const answering = (rule: Rule) => (request: IncomingMessage, response: ServerResponse) =>
  void buffer(request).then(async (body) => {
    const reply = await rule(request, body);
    if (reply === null) response.destroy();
    else response.writeHead(reply[0], reply[2]).end(reply[1]);
  });

/** Returns the server's host and port. */
async function listening(t: TestContext, server: Server): Promise<string> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close().closeAllConnections());
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

function directoryOf(t: TestContext): string {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  t.after(() => rmSync(directory, { recursive: true }));
  return directory;
}

/** Points the SDK at a service that follows `rule`, and returns the directory of the SDK's files. */
async function serve(t: TestContext, rule: Rule): Promise<string> {
  const directory = directoryOf(t);
  useEndpoint(`http://${await listening(t, createServer(answering(rule)))}`, directory);
  return directory;
}

const open = (warn?: (message: string) => void): Promise<Storage> =>
  openStorage('s3://bucket/path/', new AbortController().signal, warn);

const write = (storage: Storage, bytes = 1): Promise<void> =>
  storage.write('x', Readable.from([Buffer.alloc(bytes)]));

const list = (env: Record<string, string>) =>
  kvraftIn({ env: { AWS_MAX_ATTEMPTS: '1', ...env } }, 'backup', '--list', 's3://bucket/');

test('a versioned bucket gets one warning, unless a lifecycle rule expires its versions', async (t) => {
  const denied = refusal(403, 'AccessDenied');
  const enabled: Reply = [200, '<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>'];
  const marker: Reply = [204, '', { 'x-amz-delete-marker': 'true' }];
  const rule = (filter: string): Reply => [
    200,
    `<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter>${filter}</Filter><NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays></NoncurrentVersionExpiration></Rule></LifecycleConfiguration>`,
  ];
  for (const [deletion, versioning, lifecycle, count] of [
    [marker, denied, denied, 1],
    [[204], enabled, refusal(404, 'NoSuchLifecycleConfiguration'), 1],
    [marker, enabled, rule('<Prefix>other/</Prefix>'), 1],
    [marker, enabled, rule('<Tag><Key>a</Key><Value>b</Value></Tag>'), 1],
    [marker, enabled, rule('<Prefix>pa</Prefix>'), 0],
    [[204], refusal(501, 'NotImplemented'), denied, 0],
  ] as const) {
    await serve(t, ({ method, url = '' }) =>
      method === 'DELETE' ? deletion : url.includes('versioning') ? versioning : lifecycle,
    );
    const warnings: string[] = [];
    const storage = await open((message) => warnings.push(message));
    await Promise.all([storage.remove('a'), storage.remove('b')]);
    await storage.remove('c');
    assert.equal(warnings.length, count, JSON.stringify([deletion, versioning, lifecycle]));
  }
});

test('a locked object is reported as such, and is not retried', async (t) => {
  for (const reply of [
    refusal(403, 'AccessDenied', 'Access Denied because object protected by object lock.'),
    refusal(403, 'RetentionPolicyNotMet'),
    refusal(403, 'ObjectUnderActiveHold'),
    refusal(409, 'ObjectLockedByBucketPolicy'),
    refusal(400, 'InvalidRequest', 'Object is WORM protected and cannot be overwritten'),
  ]) {
    let requests = 0;
    await serve(t, () => (requests++, reply));
    const message = /^cannot remove s3:\/\/bucket\/path\/x: a retention period or a hold locks it/;
    await assert.rejects((await open()).remove('x'), {
      code: 'PERMISSION_DENIED',
      retryable: false,
      message,
    });
    assert.equal(requests, 1);
  }
});

test('an upload whose response was lost succeeds in a bucket that forbids replacing objects', async (t) => {
  let marker: string | undefined;
  await serve(t, ({ method, headers }) => {
    if (method === 'HEAD') return [200, '', { 'x-amz-meta-kvraft-upload': marker! }];
    if (marker !== undefined) return refusal(403, 'RetentionPolicyNotMet');
    marker = String(headers['x-amz-meta-kvraft-upload']);
    return null;
  });
  const storage = await open();
  await write(storage);
  await assert.rejects(write(storage), /locks it/);
});

test('a listing that cannot be continued is an error', async (t) => {
  for (const token of ['', 'same']) {
    await serve(t, () => [
      200,
      `<ListBucketResult><IsTruncated>true</IsTruncated><NextContinuationToken>${token}</NextContinuationToken></ListBucketResult>`,
    ]);
    await assert.rejects((await open()).list()[Symbol.asyncIterator]().next(), /truncated the listing/);
  }
});

for (const source of ['credentials', 'credential_process', 'source_profile'] as const)
  test(`rotated keys are loaded from ${source} without failing a request`, async (t) => {
    let valid = '';
    let rejection = refusal(400, 'ExpiredToken');
    const directory = await serve(t, (request, body) => {
      const isValid = keyOf(request) === valid;
      if (!body.includes('AssumeRole')) return isValid ? [200] : rejection;
      if (!isValid) return [403, `<ErrorResponse>${rejection[1]}</ErrorResponse>`];
      const keys = `<AccessKeyId>${valid}</AccessKeyId><SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken><Expiration>2099-01-01T00:00:00Z</Expiration>`;
      return [
        200,
        `<AssumeRoleResponse><AssumeRoleResult><Credentials>${keys}</Credentials></AssumeRoleResult></AssumeRoleResponse>`,
      ];
    });
    Object.assign(process.env, { AWS_PROFILE: 'ops', AWS_ACCESS_KEY_ID: '', AWS_REGION: 'us-east-1' });
    const output = join(directory, 'output');
    const setting = {
      credentials: '',
      credential_process: `credential_process = cat ${output}`,
      source_profile: 'source_profile = base\nrole_arn = arn:aws:iam::123456789012:role/backup',
    }[source];
    writeFileSync(join(directory, 'config'), `[profile ops]\n${setting}\n`);
    const rotate = (id: string): void => {
      valid = id;
      const keys = `aws_access_key_id = ${id}\naws_secret_access_key = s\n`;
      writeFileSync(
        join(directory, 'credentials'),
        `[${source === 'credentials' ? 'ops' : 'base'}]\n${keys}`,
      );
      writeFileSync(output, JSON.stringify({ Version: 1, AccessKeyId: id, SecretAccessKey: 's' }));
    };
    rotate('first');
    const storage = await open();
    await write(storage);
    rotate('second');
    await Promise.all([write(storage), write(storage)]);
    valid = 'third';
    await assert.rejects(write(storage), /ExpiredToken.*renew the credentials/);
    rejection = refusal(403, 'InvalidAccessKeyId');
    rotate('third');
    await write(storage);
  });

test('many requests in flight cause no warning of Node.js', async (t) => {
  const count = 16;
  const waiting: ((reply: Reply) => void)[] = [];
  await serve(
    t,
    () =>
      new Promise<Reply>((resolve) => {
        if (waiting.push(resolve) === count) for (const each of waiting) each([200, 'x']);
      }),
  );
  const warnings = t.mock.method(process, 'emitWarning');
  const storage = await open();
  await Promise.all(Array.from({ length: count }, () => buffer(storage.read('x'))));
  assert.equal(warnings.mock.callCount(), 0);
});

test('KVRAFT_S3_PART_SIZE sets the size of the parts', async (t) => {
  const sizes: number[] = [];
  await serve(t, ({ method }, { length }) => {
    if (method === 'PUT') sizes.push(length / MIB);
    return [200, '<Result><UploadId>u</UploadId></Result>', { etag: 'e' }];
  });
  process.env['KVRAFT_S3_PART_SIZE'] = '5MiB';
  t.after(() => delete process.env['KVRAFT_S3_PART_SIZE']);
  await write(await open(), 11 * MIB);
  assert.deepEqual(
    sizes.sort((a, b) => b - a),
    [5, 5, 1],
  );
});

test('a service that needs equal parts takes 40 GB, and more with the size that the error names', async (t) => {
  // Only the sizes matter, so the parts are neither allocated nor filled.
  const sized = (length: number): Buffer =>
    Object.defineProperties(Buffer.alloc(0), {
      length: { value: length },
      set: { value: () => undefined },
      subarray: { value: (start: number, end: number) => sized(Math.min(end, length) - start) },
    });
  const allocate = Buffer.allocUnsafe.bind(Buffer);
  t.mock.method(Buffer, 'allocUnsafe', (length: number) => (length >= 5 * MIB ? sized : allocate)(length));
  const upload = (bytes: number, partBytes?: number): Promise<void> => {
    const sizes = new Set<number>();
    let last = 0;
    const send = async ({ input }: { input: { Body?: Buffer; MultipartUpload?: object } }) => {
      if (input.Body && last > 0) sizes.add(last);
      last = input.Body?.length ?? last;
      if (!input.MultipartUpload || (sizes.size === 1 && last <= Math.max(...sizes))) return {};
      throw Object.assign(new Error('parts differ'), {
        name: 'InvalidPart',
        $metadata: { httpStatusCode: 400 },
      });
    };
    const storage = new S3Storage(
      { send } as unknown as S3Client,
      'bucket',
      '',
      new AbortController().signal,
      { partBytes },
    );
    return storage.write('x', Readable.from([sized(bytes)]));
  };
  await upload(40e9);
  await assert.rejects(upload(100e9), /set KVRAFT_S3_PART_SIZE to at least 20MiB/);
  await upload(100e9, 20 * MIB);
  await upload(4e12, 400 * MIB);
});

/** Starts an empty bucket with a certificate of a private CA, and returns its address and the CA's file. */
async function serveTls(t: TestContext): Promise<{ host: string; ca: string }> {
  const directory = directoryOf(t);
  const { ca, cert, key } = await (await Authority.create(directory)).issue('s3', { hosts: ['127.0.0.1'] });
  const server = createTlsServer(
    { cert: readFileSync(cert), key: readFileSync(key) },
    answering(() => [200, EMPTY_LISTING]),
  );
  const host = await listening(t, server);
  useEndpoint(`https://${host}`, directory);
  return { host, ca };
}

test('a private CA can be trusted with AWS_CA_BUNDLE or NODE_EXTRA_CA_CERTS', async (t) => {
  const { ca } = await serveTls(t);
  assert.match((await list({})).stderr, /certificate.*set AWS_CA_BUNDLE/);
  assert.equal((await list({ AWS_CA_BUNDLE: ca })).code, 0);
  assert.equal((await list({ NODE_EXTRA_CA_CERTS: ca })).code, 0);
  assert.match(
    (await list({ AWS_CA_BUNDLE: `${ca}.missing` })).stderr,
    /cannot use AWS_CA_BUNDLE: .*missing/,
  );
});

test('HTTPS goes through the tunnel of HTTPS_PROXY, unless NO_PROXY lists the host', async (t) => {
  const { host, ca: AWS_CA_BUNDLE } = await serveTls(t);
  const tunnels: unknown[] = [];
  const server = createServer().on('connect', ({ url, headers }: IncomingMessage, socket: Duplex) => {
    socket.on('error', () => undefined);
    if (headers['proxy-authorization'] !== `Basic ${btoa('ada:p@ss')}`)
      return void socket.end('HTTP/1.1 407 No\r\n\r\n');
    tunnels.push(url);
    socket.write('HTTP/1.1 200 OK\r\n\r\n');
    const upstream = connect(Number(host.split(':')[1]), '127.0.0.1').on('error', () => socket.destroy());
    socket.pipe(upstream).pipe(socket);
  });
  const proxy = await listening(t, server);
  const HTTPS_PROXY = `http://ada:p%40ss@${proxy}`;
  const listed = 'no backups in s3://bucket/\n';
  assert.equal((await list({ AWS_CA_BUNDLE, HTTPS_PROXY, NO_PROXY: '127.0.0.1' })).stderr, listed);
  assert.deepEqual(tunnels.splice(0), []);
  assert.equal((await list({ AWS_CA_BUNDLE, HTTPS_PROXY })).stderr, listed);
  assert.deepEqual(tunnels, [host], 'the requests share one tunnel');
  assert.match((await list({ HTTPS_PROXY })).stderr, /set AWS_CA_BUNDLE/);
  const { stderr } = await list({ AWS_CA_BUNDLE, HTTPS_PROXY: `http://ada:wrong@${proxy}` });
  assert.ok(stderr.endsWith(`HTTP 407 (through the proxy ${proxy} from HTTPS_PROXY)\n`), stderr);

  Object.assign(process.env, { AWS_CA_BUNDLE, HTTPS_PROXY });
  const clientOnly = join(root, 'dist', 'kvraft-client', 'bin', 'kvraft.js');
  assert.equal((await new Program(clientOnly, ['backup', '--list', 's3://bucket/']).ended()).stderr, listed);
  assert.equal(tunnels.filter((each) => each === host).length, 3);
});

test('HTTP goes to HTTP_PROXY with the body intact', async (t) => {
  await serve(t, () => refusal(403, 'NotThroughTheProxy'));
  const seen: unknown[] = [];
  const proxy = createServer(
    answering(({ url = '' }, { length }) => (seen.push([url.split('?')[0], length]), [200])),
  );
  process.env['HTTP_PROXY'] = await listening(t, proxy);
  const storage = await open();
  for (const bytes of [1, MIB]) await write(storage, bytes);
  const url = `${process.env['AWS_ENDPOINT_URL']}/bucket/path/x`;
  assert.deepEqual(seen, [
    [url, 1],
    [url, MIB],
  ]);
});
