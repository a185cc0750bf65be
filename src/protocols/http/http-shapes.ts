/** What JSON in requests and answers may look like: one definition both reads a value and describes it. */
import { describe } from '../../base/describe.ts';
import { invalid } from './http-key-requests.ts';

/** As JSON Schema has it, 2020-12. */
export type Schema = Readonly<Record<string, unknown>>;

export interface Shape<T> {
  readonly schema: Schema;
  /** Throws `INVALID_ARGUMENT` for a value of another shape, and names its place. */
  readonly read: (value: unknown, place: string) => T;
  /** The value of a field may be left out: it is undefined then. */
  readonly isOptional?: true;
}

export type ShapeOf<S> = S extends Shape<infer T> ? T : never;

const shape = <T>(schema: Schema, is: string, parse: (value: unknown) => T | undefined): Shape<T> => ({
  schema,
  read(value, place) {
    const parsed = parse(value);
    if (parsed === undefined) throw invalid(`${place} is ${is}, not ${shown(value)}`);
    return parsed;
  },
});

const shown = (value: unknown): string => (value === undefined ? 'left out' : describe(value));

export const text: Shape<string> = shape({ type: 'string' }, 'a text', (value) =>
  typeof value === 'string' ? value : undefined,
);

export const flag: Shape<boolean> = shape({ type: 'boolean' }, 'true or false', (value) =>
  typeof value === 'boolean' ? value : undefined,
);

export const whole = (minimum: number, maximum: number = Number.MAX_SAFE_INTEGER): Shape<number> =>
  shape(
    { type: 'integer', minimum, ...(maximum < Number.MAX_SAFE_INTEGER && { maximum }) },
    `a whole number from ${minimum}${maximum < Number.MAX_SAFE_INTEGER ? ` to ${maximum}` : ' on'}`,
    (value) =>
      Number.isSafeInteger(value) && (value as number) >= minimum && (value as number) <= maximum
        ? (value as number)
        : undefined,
  );

export const oneOf = <const W extends string>(...words: readonly W[]): Shape<W> =>
  shape({ enum: words }, `one of ${words.join(', ')}`, (value) => words.find((word) => word === value));

/** Something else in the place of what is read; `parse` throws where that cannot be. */
export const made = <T, U>(of: Shape<T>, parse: (value: T) => U, more: Schema = {}): Shape<U> => ({
  ...of,
  schema: { ...of.schema, ...more },
  read: (value, place) => parse(of.read(value, place)),
});

export const orNull = <T>({ schema, read }: Shape<T>): Shape<T | null> => ({
  schema: { anyOf: [schema, { type: 'null' }] },
  read: (value, place) => (value === null ? null : read(value, place)),
});

export const optional = <T>({ schema, read }: Shape<T>): Shape<T | undefined> => ({
  schema,
  read: (value, place) => (value === undefined ? undefined : read(value, place)),
  isOptional: true,
});

export const list = <T>(of: Shape<T>, maxItems: number): Shape<readonly T[]> => ({
  schema: { type: 'array', items: of.schema, ...(maxItems < Infinity && { maxItems }) },
  read(value, place) {
    if (!Array.isArray(value)) throw invalid(`${place} is a list, not ${shown(value)}`);
    if (value.length > maxItems)
      throw invalid(`${place} has at most ${maxItems} entries, not ${value.length}`);
    return value.map((each, at) => of.read(each, `${place}[${at}]`));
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
    read(value, place) {
      if (typeof value !== 'object' || value === null || Array.isArray(value))
        throw invalid(`${place} is an object, not ${shown(value)}`);
      const unknown = Object.keys(value).find((name) => !Object.hasOwn(fields, name));
      if (unknown !== undefined)
        throw invalid(`${place} has ${entries.map(([name]) => name).join(', ')}, not ${shown(unknown)}`);
      const given = value as Readonly<Record<string, unknown>>;
      const read = entries.map(([name, field]) => [
        name,
        field.read(Object.hasOwn(given, name) ? given[name] : undefined, `${place}.${name}`),
      ]);
      return Object.fromEntries(read) as { readonly [Name in keyof F]: ShapeOf<F[Name]> };
    },
  };
};

/** One of several objects, told apart by what stands in the field `op`. */
export const operation = <S extends Readonly<Record<string, Shape<object>>>>(
  shapes: S,
): Shape<ShapeOf<S[keyof S]>> => ({
  schema: { oneOf: Object.values(shapes).map(({ schema }) => schema) },
  read(value, place) {
    const op = typeof value === 'object' && value !== null && 'op' in value ? value.op : undefined;
    const found = typeof op === 'string' && Object.hasOwn(shapes, op) ? shapes[op] : undefined;
    if (found === undefined)
      throw invalid(`${place}.op is one of ${Object.keys(shapes).join(', ')}, not ${shown(op)}`);
    return found.read(value, place) as ShapeOf<S[keyof S]>;
  },
});
