import assert from 'node:assert/strict';
import { randomBytes, randomUUID } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { after, test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { generateIdentity, generateX25519Identity, identityToRecipient } from 'age-encryption';
import { KvraftError } from '../common/errors.ts';
import {
  decrypted,
  loadIdentities,
  loadRecipients,
  recipientsOf,
  type RecipientOptions,
} from './encryption.ts';

const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
after(() => rmSync(directory, { recursive: true }));

const [secret, otherSecret] = [await generateX25519Identity(), await generateX25519Identity()];
const recipient = await identityToRecipient(secret);
/** The base point of P-256, as the recipient of a hardware key. */
const HARDWARE_RECIPIENT = 'age1tag1qd43050juykyy3lchnnw2caygre8wqmasyk7kvaq7jsnj3wcnrpfvt5hxye';
const plain = randomBytes(70_000);

function saved(content: string | Buffer): string[] {
  const file = join(directory, randomUUID());
  writeFileSync(file, content);
  return [file];
}

const encrypt = async (options: RecipientOptions): Promise<Buffer> =>
  buffer((await loadRecipients(options))!(Readable.from([plain])));

const decrypt = async (bytes: Buffer, files: string[]): Promise<Buffer> =>
  buffer(
    decrypted(Readable.from([bytes.subarray(0, 3), bytes.subarray(3)]), 'x', await loadIdentities(files)),
  );

test('key files can have comments, blanks, CRLF, a byte order mark and UTF-16', async () => {
  for (const format of [
    (key: string) => key,
    (key: string) => `Public key: ${recipient}\n${key}\n`,
    (key: string) => `\ufeff# created: today\r\n\r\n  ${key} # Ada\r\n`,
    (key: string) => Buffer.from(`\ufeff${key}\r\n`, 'utf16le'),
    (key: string) => Buffer.from(`# Zoë\n${key}\n`, 'latin1'),
  ]) {
    const bytes = await encrypt({ recipientsFile: saved(format(recipient)) });
    assert.deepEqual(await decrypt(bytes, saved(format(secret))), plain);
  }
});

test('each recipient can decrypt', async () => {
  const bytes = await encrypt({ recipient: [`${recipient}, ${await identityToRecipient(otherSecret)}\r`] });
  for (const key of [secret, otherSecret]) assert.deepEqual(await decrypt(bytes, saved(key)), plain);
});

test('post-quantum keys work, but not together with classic ones', async () => {
  const hybrid = await generateIdentity();
  const hybridRecipient = await identityToRecipient(hybrid);
  assert.deepEqual(await decrypt(await encrypt({ recipient: [hybridRecipient] }), saved(hybrid)), plain);
  await assert.rejects(loadRecipients({ recipient: [hybridRecipient, recipient] }), {
    code: 'INVALID_ARGUMENT',
    message: /mix post-quantum and classic/,
  });
  // A restore encrypts its copy to its identities, which include both kinds after a change of keys.
  const both = saved(`${secret}\n${hybrid}`);
  assert.deepEqual(await decrypt(await encrypt({ recipient: await recipientsOf(both) }), both), plain);
});

test('unusable keys are refused without being printed', async () => {
  for (const [load, reason] of [
    [() => loadRecipients({ recipient: [''] }), /recipient 1: invalid key/],
    [() => loadRecipients({ recipient: ['ssh-ed25519 AAAA'] }), /SSH keys/],
    [() => loadRecipients({ recipient: [HARDWARE_RECIPIENT] }), /hardware keys/],
    [() => loadRecipients({ recipientsFile: saved('# none\n') }), /no public key/],
    [() => loadRecipients({ recipientsFile: saved(`\n${secret}`) }), /:2: this is a secret key/],
    [() => loadIdentities(saved(secret.slice(0, -1))), /:1: invalid key/],
    [() => loadIdentities(saved(recipient)), /no secret key/],
    [() => loadIdentities([secret]), /name of a key file/],
  ] as const)
    await assert.rejects(
      load,
      ({ message }: Error) => reason.test(message) && !message.includes(secret.slice(20, 40)),
    );
});

test('a missing or wrong key is distinguished from damage', async () => {
  const bytes = await encrypt({ recipient: [recipient] });
  await assert.rejects(decrypt(bytes, []), /x is encrypted/);
  await assert.rejects(decrypt(bytes, saved(otherSecret)), /not encrypted to any/);
  for (const damaged of [
    bytes.subarray(0, 50),
    bytes.subarray(0, -1),
    Buffer.from(bytes).fill(0, 5_000, 5_100),
  ])
    await assert.rejects(decrypt(damaged, saved(secret)), { code: 'STORE_DAMAGED' });
});

test("a slow reader holds back the source, and gets the source's error", async () => {
  const failure = new KvraftError('UNREACHABLE', 'gone');
  let produced = 0;
  async function* source(): AsyncGenerator<Buffer> {
    while (++produced < 50) yield plain;
    throw failure;
  }
  const encrypted = (await loadRecipients({ recipient: [recipient] }))!(source());
  const chunks = decrypted(encrypted, 'x', await loadIdentities(saved(secret)));
  await chunks[Symbol.asyncIterator]().next();
  await nextTurn();
  assert.ok(produced < 20, String(produced));
  await assert.rejects(buffer(chunks), failure);
});
