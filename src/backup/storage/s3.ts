/** Storage in Amazon S3 or a compatible service. Import this module on demand, because the SDK is large. */
import { createHash, randomUUID } from 'node:crypto';
import {
  AbortMultipartUploadCommand,
  CompleteMultipartUploadCommand,
  CreateMultipartUploadCommand,
  DeleteObjectCommand,
  GetObjectCommand,
  HeadObjectCommand,
  ListObjectsV2Command,
  PutObjectCommand,
  S3Client,
  UploadPartCommand,
  type CompletedPart,
  type S3ServiceException,
} from '@aws-sdk/client-s3';
import { KvraftError, messageOf, type ErrorCode } from '../../common/errors.ts';
import { partsOf, PARTS_MAX, type Part } from './s3-parts.ts';
import { StorageError, type Chunks, type Storage, type StoredObject } from './storage.ts';

const CONNECT_MS_MAX = 10_000;
/** A request that transfers nothing for this long is retried. */
const STALL_MS_MAX = 30_000;
/** The SDK's three attempts span less than a second, and one failed part loses a whole upload. */
const ATTEMPTS_MAX = 8;
const CLEANUP_MS_MAX = 10_000;
const PARTS_IN_FLIGHT_MAX = 3;
/** The metadata field by which an upload recognizes the object that it created. */
const UPLOAD_FIELD = 'kvraft-upload';

/** Creates a client with the SDK's usual sources of credentials, region and endpoint. */
export async function createS3Client(stallMsMax = STALL_MS_MAX): Promise<S3Client> {
  const { env } = process;
  // The warning is about future versions of the SDK. Users cannot act on it, and it would corrupt --json output.
  env['AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED'] ??= 'true';
  const endpoint = env['AWS_ENDPOINT_URL_S3'] || env['AWS_ENDPOINT_URL'];
  if (endpoint && !(/^\s*https?:\/\//i.test(endpoint) && URL.canParse(endpoint)))
    throw new KvraftError(
      'INVALID_CONFIG',
      'AWS_ENDPOINT_URL must be a URL that starts with https:// or http://',
    );
  // Self-hosted services rarely have a DNS name for each bucket.
  const pathStyle = env['KVRAFT_S3_PATH_STYLE'] ?? String(Boolean(endpoint));
  if (pathStyle !== 'true' && pathStyle !== 'false')
    throw new KvraftError('INVALID_CONFIG', 'KVRAFT_S3_PATH_STYLE must be true or false');
  return new S3Client({
    region:
      env['AWS_REGION'] ||
      env['AWS_DEFAULT_REGION'] ||
      (await new S3Client().config.region().catch(() => 'us-east-1')),
    followRegionRedirects: true,
    forcePathStyle: pathStyle === 'true',
    ...(!env['AWS_MAX_ATTEMPTS'] && { maxAttempts: ATTEMPTS_MAX }),
    // Uploads carry Content-MD5 instead of the newer checksums, which some compatible services reject.
    requestChecksumCalculation: 'WHEN_REQUIRED',
    responseChecksumValidation: 'WHEN_REQUIRED',
    expectContinueHeader: false,
    requestHandler: { connectionTimeout: CONNECT_MS_MAX, socketTimeout: stallMsMax },
  });
}

export class S3Storage implements Storage {
  readonly prefix: string;
  readonly #client: S3Client;
  readonly #bucket: string;
  readonly #path: string;
  readonly #options: { readonly abortSignal: AbortSignal };

  /** `path` is empty or ends with a slash. */
  constructor(client: S3Client, bucket: string, path: string, signal: AbortSignal) {
    this.prefix = `s3://${bucket}/${path}`;
    this.#client = client;
    this.#bucket = bucket;
    this.#path = path;
    this.#options = { abortSignal: signal };
  }

  async *list(after = ''): AsyncGenerator<StoredObject> {
    const query = {
      Bucket: this.#bucket,
      Prefix: this.#path,
      Delimiter: '/',
      ...(after !== '' && { StartAfter: this.#path + after }),
    };
    let token: string | undefined;
    do {
      const request = new ListObjectsV2Command({ ...query, ContinuationToken: token });
      const page = await this.#client.send(request, this.#options).catch(this.#fail('list', ''));
      for (const { Key = '', Size = 0, LastModified } of page.Contents ?? []) {
        const name = Key.slice(this.#path.length);
        if (name !== '') yield { name, bytes: Size, modifiedAtMs: LastModified?.getTime() ?? 0 };
      }
      token = page.NextContinuationToken;
    } while (token);
  }

  /** The SDK retries only until a response begins. After that, this method resumes where the download broke. */
  async *read(name: string): Chunks {
    const fail = this.#fail('read', name);
    let offset = 0;
    let etag: string | undefined;
    for (let failures = 0; ;) {
      const request = new GetObjectCommand({
        ...this.#object(name),
        ...(offset > 0 && { Range: `bytes=${offset}-`, IfMatch: etag }),
      });
      const response = await this.#client.send(request, this.#options).catch(fail);
      if (offset > 0 && !response.ContentRange?.startsWith(`bytes ${offset}-`))
        fail(new Error(`the download broke at byte ${offset}, and the service cannot resume it`));
      etag = response.ETag;
      const end = offset + (response.ContentLength ?? Infinity);
      try {
        for await (const chunk of response.Body as Chunks) {
          offset += chunk.length;
          failures = 0;
          yield chunk;
        }
        return;
      } catch (error) {
        if (offset === end) return;
        if (++failures >= ATTEMPTS_MAX) fail(error);
      }
    }
  }

  async write(name: string, chunks: Chunks): Promise<void> {
    const parts = partsOf(chunks);
    try {
      const first = (await parts.next()).value as Part;
      if (!first.isLast) return await this.#writeParts(name, first, parts);
      const request = new PutObjectCommand({ ...this.#object(name), ...bodyOf(first) });
      await this.#client.send(request, this.#options).catch(this.#fail('write', name));
    } finally {
      await parts.return(undefined);
    }
  }

  async remove(name: string): Promise<void> {
    await this.#client
      .send(new DeleteObjectCommand(this.#object(name)), this.#options)
      .catch((error: Error) => {
        if (error.name !== 'NoSuchKey') this.#fail('remove', name)(error);
      });
  }

  async #writeParts(name: string, first: Part, rest: AsyncIterable<Part>): Promise<void> {
    const fail = this.#fail('write', name);
    const object = this.#object(name);
    const marker = randomUUID();
    const create = new CreateMultipartUploadCommand({ ...object, Metadata: { [UPLOAD_FIELD]: marker } });
    const { UploadId } = await this.#client.send(create, this.#options).catch(fail);
    const upload = { ...object, UploadId };
    const sent: Promise<CompletedPart>[] = [];
    const send = (part: Part): void => {
      const PartNumber = sent.length + 1;
      if (PartNumber > PARTS_MAX)
        throw new StorageError(
          'TOO_LARGE',
          `cannot write ${this.prefix}${name}: it needs more than ${PARTS_MAX} parts`,
        );
      const result = this.#sendPart(new UploadPartCommand({ ...upload, PartNumber, ...bodyOf(part) })).catch(
        fail,
      );
      // Prevent an unhandled rejection. The error is thrown when the promise is awaited below.
      result.catch(() => undefined);
      sent.push(result);
    };
    try {
      send(first);
      for await (const part of rest) {
        send(part);
        await sent.at(-PARTS_IN_FLIGHT_MAX);
      }
      const complete = new CompleteMultipartUploadCommand({
        ...upload,
        MultipartUpload: { Parts: await Promise.all(sent) },
      });
      await this.#client.send(complete, this.#options).catch(async (error: unknown) => {
        // If only the response was lost, the retry fails with NoSuchUpload although the object exists.
        const found = await this.#client.send(new HeadObjectCommand(object), this.#options).catch(() => null);
        if (found?.Metadata?.[UPLOAD_FIELD] !== marker) fail(error);
      });
    } catch (error) {
      // S3 bills for parts until their upload is aborted, and can keep a part that is in flight during the abort.
      await Promise.allSettled(sent);
      await this.#client
        .send(new AbortMultipartUploadCommand(upload), { abortSignal: AbortSignal.timeout(CLEANUP_MS_MAX) })
        .catch((cause: Error) => {
          if (cause.name !== 'NoSuchUpload' && error instanceof Error)
            error.message += `; the incomplete upload of ${this.prefix}${name} could not be aborted: ${messageOf(cause)}`;
        });
      throw error;
    }
  }

  async #sendPart(request: UploadPartCommand): Promise<CompletedPart> {
    const { ETag } = await this.#client.send(request, this.#options);
    return { PartNumber: request.input.PartNumber, ETag };
  }

  #object(name: string): { Bucket: string; Key: string } {
    return { Bucket: this.#bucket, Key: this.#path + name };
  }

  /** Returns a handler that rethrows an error of the SDK with the object's URL. */
  #fail(verb: string, name: string): (cause: unknown) => never {
    return (cause) => {
      if (this.#options.abortSignal.aborted) throw new StorageError('ABORTED', 'interrupted');
      const { code, reason, retryable = false } = classify(cause);
      throw new StorageError(code, `cannot ${verb} ${this.prefix}${name}: ${reason}`, { cause, retryable });
    };
  }
}

const bodyOf = ({ bytes }: Part): { Body: Buffer; ContentMD5: string } => ({
  Body: bytes,
  ContentMD5: createHash('md5').update(bytes).digest('base64'),
});

function classify(error: unknown): { code: ErrorCode; reason: string; retryable?: boolean } {
  const { name, $metadata } = error as Partial<S3ServiceException>;
  const [message = ''] = messageOf(error).split('\n');
  if (name === 'CredentialsProviderError') {
    const reason = `${message}; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE`;
    // The service that issues a role's credentials may only be down for a moment.
    return { code: 'INVALID_CONFIG', reason, retryable: true };
  }
  const status = $metadata?.httpStatusCode;
  if (status === undefined) return { code: 'UNREACHABLE', reason: message, retryable: true };
  const reason = `${message} (${name}, HTTP ${status})`;
  if (status === 401 || status === 403) return { code: 'PERMISSION_DENIED', reason };
  if (status === 404) return { code: 'NOT_FOUND', reason };
  if (status === 412) return { code: 'VERSION_MISMATCH', reason: 'it was replaced during the download' };
  const isTransient =
    status < 300 || status >= 500 || status === 408 || status === 429 || name === 'RequestTimeout';
  return { code: isTransient ? 'UNREACHABLE' : 'INVALID_CONFIG', reason, retryable: isTransient };
}
