import type { Prng } from '../../base/prng.ts';
import type { KeyInvocation, OperationKind } from './history.ts';
import { batchKinds, kinds } from './kinds.ts';
import type { Text } from './text.ts';

/** The sources of values for random invocations. */
export interface InvocationDraws {
  /** The last version seen for the key, or undefined if none was seen. */
  readonly seen: number | undefined;
  readonly value: () => Text;
  /** Returns a decimal number. */
  readonly number: () => Text;
  readonly ttlMs: () => number;
}

/** Draws a random write or check of any kind that the versioned model supports. */
export function drawInvocation(prng: Prng, draws: InvocationDraws): KeyInvocation {
  const { seen, value, number, ttlMs } = draws;
  const usable = seen === undefined ? batchKinds.filter((kind) => kind !== 'cas') : batchKinds;
  const kind = usable[prng.below(usable.length)] as OperationKind;
  if (kind === 'check') return seen === undefined ? { kind, when: 'absent' } : { kind, version: seen };
  const { needs, may, whens = [] } = kinds[kind];
  const says = (name: keyof KeyInvocation): boolean =>
    needs.includes(name) || (may.includes(name) && prng.chance(0.4));
  const when = says('when') ? whens[prng.below(whens.length)] : undefined;
  return {
    kind,
    ...(says('value') ? { value: prng.chance(0.5) ? number() : value() } : {}),
    ...(says('by') ? { by: number() } : {}),
    ...(says('initial') ? { initial: number() } : {}),
    ...(says('ttlMs') ? { ttlMs: ttlMs() } : {}),
    ...(says('version') && seen !== undefined ? { version: seen } : {}),
    ...(when === undefined ? {} : { when }),
  };
}
