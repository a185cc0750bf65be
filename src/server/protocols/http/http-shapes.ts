/** Schemas for JSON requests and responses. One definition both validates a value and documents it. */
import { describe } from '../../../common/describe.ts';
import { invalid } from '../../../common/errors.ts';

/** A JSON Schema (draft 2020-12). */
export type Schema = Readonly<Record<string, unknown>>;

export interface Shape<T> {
  readonly schema: Schema;
  /** Validates and converts a value. Throws `INVALID_ARGUMENT`, naming the value's path, if it does not match. */
  readonly read: (value: unknown, path: string) => T;
  /** The field can be omitted, in which case it reads as undefined. */
  readonly isOptional?: true;
}

export type ShapeOf<S> = S extends Shape<infer T> ? T : never;

const shape = <T>(schema: Schema, is: string, parse: (value: unknown) => T | undefined): Shape<T> => ({
  schema,
  read(value, path) {
    const parsed = parse(value);
    if (parsed === undefined) throw invalid(`${path} must be ${is}, but is ${shown(value)}`);
    return parsed;
  },
});

const shown = (value: unknown): string => (value === undefined ? 'missing' : describe(value));

export const text: Shape<string> = shape({ type: 'string' }, 'a string', (value) =>
  typeof value === 'string' ? value : undefined,
);

export const flag: Shape<boolean> = shape({ type: 'boolean' }, 'true or false', (value) =>
  typeof value === 'boolean' ? value : undefined,
);

export const whole = (minimum: number, maximum: number = Number.MAX_SAFE_INTEGER): Shape<number> =>
  shape(
    { type: 'integer', minimum, ...(maximum < Number.MAX_SAFE_INTEGER && { maximum }) },
    `an integer from ${minimum}${maximum < Number.MAX_SAFE_INTEGER ? ` to ${maximum}` : ' up'}`,
    (value) =>
      Number.isSafeInteger(value) && (value as number) >= minimum && (value as number) <= maximum
        ? (value as number)
        : undefined,
  );

export const oneOf = <const W extends string>(...words: readonly W[]): Shape<W> =>
  shape({ enum: words }, `one of ${words.join(', ')}`, (value) => words.find((word) => word === value));

/** Transforms the value that a shape reads. `parse` throws if the value is invalid. */
export const made = <T, U>(of: Shape<T>, parse: (value: T) => U, more: Schema = {}): Shape<U> => ({
  ...of,
  schema: { ...of.schema, ...more },
  read: (value, path) => parse(of.read(value, path)),
});

export const orNull = <T>({ schema, read }: Shape<T>): Shape<T | null> => ({
  schema: { anyOf: [schema, { type: 'null' }] },
  read: (value, path) => (value === null ? null : read(value, path)),
});

export const optional = <T>({ schema, read }: Shape<T>): Shape<T | undefined> => ({
  schema,
  read: (value, path) => (value === undefined ? undefined : read(value, path)),
  isOptional: true,
});

export const list = <T>(of: Shape<T>, maxItems: number): Shape<readonly T[]> => ({
  schema: { type: 'array', items: of.schema, ...(maxItems < Infinity && { maxItems }) },
  read(value, path) {
    if (!Array.isArray(value)) throw invalid(`${path} must be an array, but is ${shown(value)}`);
    if (value.length > maxItems)
      throw invalid(`${path} can have at most ${maxItems} entries, but has ${value.length}`);
    return value.map((each, at) => of.read(each, `${path}[${at}]`));
  },
});

type Fields = Readonly<Record<string, Shape<unknown>>>;

/** An object with these fields, and no others. */
export const record = <F extends Fields>(
  fields: F,
): Shape<{ readonly [Name in keyof F]: ShapeOf<F[Name]> }> => {
  const entries = Object.entries(fields);
  return {
    schema: {
      type: 'object',
      properties: Object.fromEntries(entries.map(([name, { schema }]) => [name, schema])),
      required: entries.filter(([, { isOptional }]) => isOptional !== true).map(([name]) => name),
      additionalProperties: false,
    },
    read(value, path) {
      if (typeof value !== 'object' || value === null || Array.isArray(value))
        throw invalid(`${path} must be an object, but is ${shown(value)}`);
      const unknown = Object.keys(value).find((name) => !Object.hasOwn(fields, name));
      if (unknown !== undefined)
        throw invalid(
          `${path} has the unknown field ${shown(unknown)}; the known fields are ${entries.map(([name]) => name).join(', ')}`,
        );
      const given = value as Readonly<Record<string, unknown>>;
      const read = entries.map(([name, field]) => [
        name,
        field.read(Object.hasOwn(given, name) ? given[name] : undefined, `${path}.${name}`),
      ]);
      return Object.fromEntries(read) as { readonly [Name in keyof F]: ShapeOf<F[Name]> };
    },
  };
};

/** A union of objects, discriminated by the field `op`. */
export const operation = <S extends Readonly<Record<string, Shape<object>>>>(
  shapes: S,
): Shape<ShapeOf<S[keyof S]>> => ({
  schema: { oneOf: Object.values(shapes).map(({ schema }) => schema) },
  read(value, path) {
    const op = typeof value === 'object' && value !== null && 'op' in value ? value.op : undefined;
    const found = typeof op === 'string' && Object.hasOwn(shapes, op) ? shapes[op] : undefined;
    if (found === undefined)
      throw invalid(`${path}.op must be one of ${Object.keys(shapes).join(', ')}, but is ${shown(op)}`);
    return found.read(value, path) as ShapeOf<S[keyof S]>;
  },
});
