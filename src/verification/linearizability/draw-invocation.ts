import type { Prng } from '../../base/prng.ts';
import type { KeyInvocation, OperationKind } from './history.ts';
import { batchKinds, kinds } from './kinds.ts';
import type { Text } from './text.ts';

/** What invocations that are drawn by chance are made of. */
export interface InvocationDraws {
  /** The version that the key was seen with last; undefined: none was. */
  readonly seen: number | undefined;
  readonly value: () => Text;
  /** A number in decimal. */
  readonly number: () => Text;
  readonly ttlMs: () => number;
}

/** A change of a key, or a check of it, of any kind that the versioned model knows. */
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
