/** Encryption in the age format. Messages never quote a key, because it may be a secret one. */
import { readFileSync } from 'node:fs';
import { ReadableStream } from 'node:stream/web';
import type { Decrypter } from 'age-encryption';
import { invalid, isSystemError, KvraftError, messageOf } from '../common/errors.ts';
import { decodeLeniently, splitLines } from '../common/input/text.ts';
import { DamagedBackup } from './blocks.ts';
import type { Chunks } from './storage/storage.ts';

const MAGIC = 'age-encryption.org/';
const ARMOR = '-----BEGIN AGE ENCRYPTED FILE-----';
const SECRET_KEY = /AGE-SECRET-KEY-(?:PQ-)?1/i;
/** The library can encrypt to a hardware key (`age1tag…`), but only a plugin could decrypt that backup. */
const UNSUPPORTED_KEY = /^(?:ssh-|-----BEGIN|AGE-PLUGIN-|age1(?:yubikey|tag|tagpq)1)/;

export interface RecipientOptions {
  readonly recipient?: readonly string[];
  readonly recipientsFile?: readonly string[];
}

export type Encrypt = (chunks: Chunks) => Chunks;

/** The age format cannot distinguish a wrong key from a damaged header. */
export class NoMatchingKey extends KvraftError {}

interface Key {
  readonly text: string;
  /** Where the user wrote the key, for messages. */
  readonly origin: string;
}

function keysInFile(file: string): Key[] {
  if (SECRET_KEY.test(file)) throw invalid('expected the name of a key file, but got a secret key');
  let text: string;
  try {
    text = decodeLeniently(file, readFileSync(file));
  } catch (error) {
    throw isSystemError(error) ? invalid(`cannot read the key file ${file}: ${messageOf(error)}`) : error;
  }
  if (text.startsWith(MAGIC) || text.includes(ARMOR))
    throw invalid(`${file} is itself encrypted: decrypt it with age --decrypt first`);
  return splitLines(text)
    // `age-keygen` prints the label "Public key:", which is often saved along with the key.
    .map((line, at) => ({
      text: line.replace(/#.*|^\s*Public key:/gi, '').trim(),
      origin: `${file}:${at + 1}`,
    }))
    .filter((key) => key.text !== '');
}

/** An empty list is an error, so that an unset shell variable or a blank file cannot turn encryption off. */
function required(keys: Key[], message: string): Key[] {
  if (keys.length === 0) throw invalid(message);
  return keys;
}

function addKey({ text, origin }: Key, expected: string, add: (text: string) => void): void {
  const refusal = (advice: string): KvraftError => invalid(`${origin}: invalid key: ${advice}`);
  if (UNSUPPORTED_KEY.test(text))
    throw refusal('SSH keys, hardware keys and plugins are not supported; create a key with age-keygen');
  try {
    add(text);
  } catch {
    throw refusal(`expected ${expected}`);
  }
}

/** Returns null if no recipients are specified. Throws `INVALID_ARGUMENT` for an unusable one. */
export async function loadRecipients({
  recipient = [],
  recipientsFile = [],
}: RecipientOptions): Promise<Encrypt | null> {
  const listed = recipient.flatMap((list) => list.match(/[^\s,]+/g) ?? ['']);
  const keys = [
    ...listed.map((text, at) => ({ text, origin: `recipient ${at + 1}` })),
    ...recipientsFile.flatMap((file) => required(keysInFile(file), `${file} contains no public key`)),
  ];
  if (keys.length === 0) return null;
  const encrypter = new (await import('age-encryption')).Encrypter();
  for (const key of keys) {
    if (SECRET_KEY.test(key.text))
      throw invalid(`${key.origin}: this is a secret key; use its public key, which age-keygen -y prints`);
    addKey(key, 'a complete age public key (age1…)', (text) => encrypter.addRecipient(text));
  }
  // The library checks the combination of the keys only when it encrypts.
  await encrypter.encrypt('').catch((error: unknown) => {
    throw invalid(`cannot encrypt to these keys: ${messageOf(error)}`);
  });
  return async function* (chunks) {
    yield* await encrypter.encrypt(ReadableStream.from(chunks));
  };
}

/** Returns null if there are no files. Throws `INVALID_ARGUMENT` for an unusable one. */
export async function loadIdentities(files: readonly string[] = []): Promise<Decrypter | null> {
  if (files.length === 0) return null;
  const decrypter = new (await import('age-encryption')).Decrypter();
  for (const key of files.flatMap(secretKeysIn))
    addKey(key, 'a complete age secret key (AGE-SECRET-KEY-1…)', (text) => decrypter.addIdentity(text));
  return decrypter;
}

const secretKeysIn = (file: string): Key[] =>
  required(
    keysInFile(file).filter(({ text }) => !text.startsWith('age1')),
    `${file} contains no secret key`,
  );

/** The public keys for files that `loadIdentities` has accepted. Post-quantum keys cannot be mixed with others, and take precedence. */
export async function recipientsOf(files: readonly string[] = []): Promise<string[]> {
  if (files.length === 0) return [];
  const { identityToRecipient } = await import('age-encryption');
  const all = await Promise.all(files.flatMap(secretKeysIn).map(({ text }) => identityToRecipient(text)));
  const postQuantum = all.filter((recipient) => recipient.startsWith('age1pq1'));
  return postQuantum.length > 0 ? postQuantum : all;
}

/** Decrypts a stream if its content is encrypted. Throws `STORE_DAMAGED` if it was altered or truncated. */
export async function* decrypted(chunks: Chunks, name: string, decrypter: Decrypter | null): Chunks {
  const { start, whole } = await peek(chunks, ARMOR.length);
  if (start === ARMOR) throw invalid(`${name} is ASCII-armored: decrypt it with age --decrypt first`);
  if (!start.startsWith(MAGIC)) return yield* whole;
  if (decrypter === null)
    throw invalid(`${name} is encrypted: specify the file of its secret key with --identity`);
  try {
    yield* await decrypter.decrypt(ReadableStream.from(whole));
  } catch (cause) {
    if (cause instanceof KvraftError || isSystemError(cause)) throw cause;
    if (messageOf(cause).startsWith('no identity matched'))
      throw new NoMatchingKey(
        'INVALID_ARGUMENT',
        `${name} is not encrypted to any of the keys in --identity, or its header is damaged`,
      );
    const message = `${name} is damaged or truncated: decryption failed (${messageOf(cause)})`;
    throw new DamagedBackup(message, { cause });
  }
}

/** Returns the first `length` bytes of a stream as text, and a stream that still includes them. */
async function peek(chunks: Chunks, length: number): Promise<{ start: string; whole: Chunks }> {
  const iterator = chunks[Symbol.asyncIterator]();
  let head = Buffer.alloc(0);
  while (head.length < length) {
    const step = await iterator.next();
    if (step.done === true) break;
    head = Buffer.concat([head, step.value]);
  }
  async function* whole(): Chunks {
    yield head;
    yield* { [Symbol.asyncIterator]: () => iterator };
  }
  return { start: head.toString('latin1', 0, length), whole: whole() };
}
