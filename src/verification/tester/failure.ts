import { showReply } from './reply.ts';
import type { ReplyOrLoss } from './tcp-connection.ts';

/** The system under test broke a rule. The message states the request, the expected reply and the actual reply. */
export class CheckFailure extends Error {
  override readonly name = 'CheckFailure';
}

/** Thrown by a check that finds that it does not apply to the system under test. */
export class Inapplicable extends Error {
  override readonly name = 'Inapplicable';
}

export function expectThat(condition: boolean, message: string): asserts condition {
  if (!condition) throw new CheckFailure(message);
}

/** An expected response: a kind of reply, the name of an error, or a value. */
export type Expected =
  | 'ok'
  | 'deleted'
  | 'closed'
  | 'malformed'
  | 'not-found'
  | 'version'
  | { readonly value: Buffer | string };

/** Throws a `CheckFailure` unless the answer is one of those expected. */
export function expectAnswer(asked: string, answer: ReplyOrLoss, ...expected: readonly Expected[]): void {
  if (expected.some((each) => fits(answer, each))) return;
  const wanted = expected.map(describe).join(' or ');
  throw new CheckFailure(`${asked}: expected ${wanted}, got ${showReply(answer)}`);
}

function fits(answer: ReplyOrLoss, expected: Expected): boolean {
  if (typeof expected === 'object') {
    if (answer.kind !== 'value' && answer.kind !== 'meta') return false;
    return answer.value.equals(bytesOf(expected.value));
  }
  if (answer.kind === 'error') return answer.error === expected;
  return answer.kind === expected;
}

function describe(expected: Expected): string {
  if (typeof expected === 'object') {
    return showReply({ kind: 'value', value: bytesOf(expected.value) });
  }
  switch (expected) {
    case 'ok':
      return 'OK <version>';
    case 'deleted':
      return 'DELETED';
    case 'closed':
      return 'a closed connection';
    default:
      return `the error "${expected}"`;
  }
}

const bytesOf = (value: Buffer | string): Buffer =>
  typeof value === 'string' ? Buffer.from(value, 'latin1') : value;
