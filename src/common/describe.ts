import { limits } from './limits.ts';

/**
 * Formats the beginning of a value as JSON, for an error message. It stops after `describedCharsMax` characters. Each
 * level of nesting takes at least one character, so that limit also bounds the recursion.
 */
export function describe(value: unknown): string {
  if (value === undefined) return 'nothing';
  const { describedCharsMax } = limits;
  let text = '';
  for (const token of tokensOf(value)) {
    text += token;
    if (text.length > describedCharsMax) return `${text.slice(0, describedCharsMax)}…`;
  }
  return text;
}

function* tokensOf(value: unknown): Generator<string, undefined> {
  if (typeof value === 'string') {
    yield JSON.stringify(value.slice(0, limits.describedCharsMax));
  } else if (typeof value !== 'object' || value === null) {
    yield String(value);
  } else if (Array.isArray(value) || value instanceof Uint8Array) {
    yield '[';
    for (let i = 0; i < value.length; i++) {
      if (i > 0) yield ',';
      yield* tokensOf(value[i]);
    }
    yield ']';
  } else {
    yield '{';
    for (const [i, name] of Object.keys(value).entries()) {
      if (i > 0) yield ',';
      yield* tokensOf(name);
      yield ':';
      yield* tokensOf((value as Readonly<Record<string, unknown>>)[name]);
    }
    yield '}';
  }
  return undefined;
}
