import { record } from '../protocols/http/http-shapes.ts';

/** The shape of an object with these fields. Others are dropped, because a newer release may send more. */
export function fields<F extends Parameters<typeof record>[0]>(shapes: F): ReturnType<typeof record<F>> {
  const { schema, read } = record(shapes);
  const known = (value: Readonly<Record<string, unknown>>): object =>
    Object.fromEntries(Object.keys(shapes).map((name) => [name, value[name]]));
  return { schema, read: (value, at) => read(known(Object(value)), at) };
}
