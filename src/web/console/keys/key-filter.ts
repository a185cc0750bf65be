/** The text of a search field: a key prefix, optionally followed by a pattern in which `*` matches any text. */
import { bytesOfKey, keyOfText, textOfKey } from './key-text.ts';

export interface KeyFilter {
  /** Percent-encoded. */
  readonly prefix: string;
  /** Empty, or percent-encoded text that starts with `*`. A literal asterisk is `%2A`. */
  readonly pattern: string;
}

/** `cart:*` is the same filter as `cart:`. A literal asterisk is typed as `\x2a`. */
export function filterOfText(text: string): KeyFilter {
  const [prefix = '', ...parts] = text.split('*').map(keyOfText);
  const pattern = parts.map((part) => `*${part.replaceAll('*', '%2A')}`).join('');
  return { prefix, pattern: /^\**$/.test(pattern) ? '' : pattern };
}

export const textOfFilter = ({ prefix, pattern }: KeyFilter): string =>
  [prefix, ...pattern.split('*').slice(1)].map((part) => textOfKey(part).replaceAll('*', '\\x2a')).join('*');

const decoder = new TextDecoder('utf-8', { ignoreBOM: true });
const folded = (escaped: string): string => decoder.decode(bytesOfKey(escaped)).toLowerCase();

/** Returns a test for the percent-encoded part of a key after the prefix. It ignores case. */
export function matcherOf(pattern: string): (rest: string) => boolean {
  if (pattern === '') return () => true;
  const parts = pattern.split('*').map(folded);
  const last = parts.pop() ?? '';
  return (rest) => {
    const name = folded(rest);
    let from = 0;
    for (const part of parts) {
      const at = name.indexOf(part, from);
      if (at === -1) return false;
      from = at + part.length;
    }
    return name.slice(from).endsWith(last);
  };
}

/** Splits a prefix after each separator. The last part is the rest, which can be empty. */
export const partsOf = (prefix: string, separators: string): string[] => {
  const ends = separators.match(/%../g) ?? [];
  return ends.reduce((text, end) => text.replaceAll(end, `${end} `), prefix).split(' ');
};
