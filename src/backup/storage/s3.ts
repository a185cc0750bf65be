/** Storage in Amazon S3 or a compatible service. Import this module on demand, because the SDK is large. */
import { createHash, randomUUID } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import {
  AbortMultipartUploadCommand,
  CompleteMultipartUploadCommand,
  CreateMultipartUploadCommand,
  DeleteObjectCommand,
  GetObjectCommand,
  HeadObjectCommand,
  ListObjectsV2Command,
  PutObjectCommand,
  UploadPartCommand,
  type CompletedPart,
  type S3Client,
} from '@aws-sdk/client-s3';
import { messageOf } from '../../common/errors.ts';
import { classify, isLocked } from './s3-errors.ts';
import { partSizeAdvice, partsOf, PARTS_MAX, type Part } from './s3-parts.ts';
import { versioningWarning } from './s3-versions.ts';
import { StorageError, type Chunks, type Storage, type StoredObject } from './storage.ts';

const RESUMES_MAX = 8;
const CLEANUP_MS_MAX = 10_000;
const PARTS_IN_FLIGHT_MAX = 3;
/** The metadata field by which an upload recognizes the object that it created. */
const UPLOAD_FIELD = 'kvraft-upload';

export interface S3Options {
  /** The size of all parts of an upload. By default, the parts of a very large one grow. */
  readonly partBytes?: number | undefined;
  /** Receives a warning about the bucket after the first deletion. */
  readonly warn?: ((message: string) => void) | undefined;
}

export class S3Storage implements Storage {
  readonly prefix: string;
  readonly #client: S3Client;
  readonly #bucket: string;
  readonly #path: string;
  readonly #options: { readonly abortSignal: AbortSignal };
  readonly #partBytes: number | undefined;
  /** Unset once the bucket has been checked. */
  #warn: S3Options['warn'];

  /** `path` is empty or ends with a slash. */
  constructor(
    client: S3Client,
    bucket: string,
    path: string,
    signal: AbortSignal,
    { partBytes, warn }: S3Options = {},
  ) {
    this.prefix = `s3://${bucket}/${path}`;
    this.#client = client;
    this.#bucket = bucket;
    this.#path = path;
    this.#options = { abortSignal: signal };
    this.#partBytes = partBytes;
    this.#warn = warn;
    // Every request in flight listens to the signal.
    setMaxListeners(0, signal);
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
      // A partial listing would make a restore select an older state.
      if (page.IsTruncated && (page.NextContinuationToken || token) === token)
        this.#fail('list', '')(new Error('the service truncated the listing, and cannot continue it'));
      token = page.IsTruncated === false ? undefined : page.NextContinuationToken;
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
        if (++failures >= RESUMES_MAX) fail(error);
      }
    }
  }

  async write(name: string, chunks: Chunks): Promise<void> {
    const parts = partsOf(chunks, this.#partBytes);
    try {
      const first = (await parts.next()).value as Part;
      if (!first.isLast) return await this.#writeParts(name, first, parts);
      const marker = randomUUID();
      const request = new PutObjectCommand({
        ...this.#object(name),
        ...bodyOf(first),
        Metadata: { [UPLOAD_FIELD]: marker },
      });
      await this.#client.send(request, this.#options).catch(async (error: unknown) => {
        // If only the response was lost, a bucket with a retention period refuses the retry.
        if (!(isLocked(error) && (await this.#isStored(name, marker)))) this.#fail('write', name)(error);
      });
    } finally {
      await parts.return(undefined);
    }
  }

  async remove(name: string): Promise<void> {
    const deleted = await this.#client
      .send(new DeleteObjectCommand(this.#object(name)), this.#options)
      .catch((error: Error) => {
        if (error.name !== 'NoSuchKey') this.#fail('remove', name)(error);
      });
    const warn = this.#warn;
    if (warn === undefined) return;
    this.#warn = undefined;
    const deletion = { bucket: this.#bucket, path: this.#path, leftMarker: deleted?.DeleteMarker === true };
    const warning = await versioningWarning(this.#client, deletion, this.#options);
    if (warning !== null) warn(warning);
  }

  async #writeParts(name: string, first: Part, rest: AsyncIterable<Part>): Promise<void> {
    const fail = this.#fail('write', name);
    const object = this.#object(name);
    const marker = randomUUID();
    const create = new CreateMultipartUploadCommand({ ...object, Metadata: { [UPLOAD_FIELD]: marker } });
    const { UploadId } = await this.#client.send(create, this.#options).catch(fail);
    const upload = { ...object, UploadId };
    const sent: Promise<CompletedPart>[] = [];
    let bytes = 0;
    let hasGrown = false;
    const send = (part: Part): void => {
      const PartNumber = sent.length + 1;
      bytes += part.bytes.length;
      hasGrown ||= part.bytes.length > first.bytes.length;
      if (PartNumber > PARTS_MAX)
        throw new StorageError(
          'TOO_LARGE',
          `cannot write ${this.prefix}${name}: it needs more than ${PARTS_MAX} parts; ${partSizeAdvice(bytes)}`,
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
      await this.#client.send(complete, this.#options).catch(async (error: Error) => {
        // If only the response was lost, the retry fails with NoSuchUpload although the object exists.
        if (await this.#isStored(name, marker)) return;
        if (hasGrown && error.name === 'InvalidPart')
          error.message += `; if the service needs parts of equal size, ${partSizeAdvice(bytes)}`;
        fail(error);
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

  /** Whether the object exists, and was created by the upload with this marker. */
  async #isStored(name: string, marker: string): Promise<boolean> {
    const request = new HeadObjectCommand(this.#object(name));
    const found = await this.#client.send(request, this.#options).catch(() => null);
    return found?.Metadata?.[UPLOAD_FIELD] === marker;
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
