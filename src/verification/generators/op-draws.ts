import type { Prng } from '../../base/prng.ts';
import type { FieldKind } from '../../api/fields.ts';
import type { AnyRow, NamedField } from '../../api/operations.ts';
import type { Op } from '../../api/ops.ts';

/** The sources of values for random operations, one for each kind of field. */
export type Draws = Readonly<Record<'key' | Exclude<FieldKind, 'boolean' | 'choice'>, () => unknown>>;

/** Draws an operation of the given table row, with a random choice of its optional fields. */
export function drawOp(prng: Prng, { name, hasKey, fields }: AnyRow, draws: Draws): Op {
  const op: Record<string, unknown> = { op: name };
  if (hasKey) op['key'] = draws.key();
  for (const field of fields) {
    const value = field.usual !== undefined && prng.chance(0.5) ? field.usual : drawField(prng, field, draws);
    if (!field.isOptional || value !== field.usual) op[field.name] = value;
  }
  return op as unknown as Op;
}

function drawField(prng: Prng, { kind, choices, isNullable }: NamedField, draws: Draws): unknown {
  if (isNullable && prng.chance(0.5)) return null;
  if (kind === 'boolean') return prng.chance(0.5);
  return kind === 'choice' ? choices?.[prng.below(choices.length)] : draws[kind]();
}
