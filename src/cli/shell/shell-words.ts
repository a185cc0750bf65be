import { invalid } from '../../common/errors.ts';

const ESCAPES: Readonly<Record<string, string>> = { n: '\n', r: '\r', t: '\t', '0': '\0' };

/** Matches one part of a word: single-quoted (literal), double-quoted (with escapes), or unquoted up to whitespace. */
const PART = /'([^']*)'|"((?:[^"\\]|\\.)*)"|((?:[^\s'"\\]|\\.)+)/gsy;
const BLANKS = /\s*/gy;

/**
 * Splits a line into words as a shell does, honouring quotes and backslashes. The escapes for newline,
 * carriage return, tab and NUL, and `\u{…}`, are decoded. Any other escaped character is taken literally.
 */
export function shellWords(line: string): string[] {
  const words: string[] = [];
  let at = blanksEnd(line, 0);
  while (at < line.length) {
    let word = '';
    const start = at;
    while (at < line.length && !/\s/.test(line.charAt(at))) {
      PART.lastIndex = at;
      const part = PART.exec(line);
      if (part === null) throw invalid(`unterminated quote: ${line.slice(start)}`);
      const [all, single, double, bare] = part;
      word += single ?? unescaped(double ?? bare ?? '');
      at += all.length;
    }
    words.push(word);
    at = blanksEnd(line, at);
  }
  return words;
}

/** Quotes a word if necessary, so that `shellWords` parses it back unchanged. */
export function quoted(word: string): string {
  if (/^[\w./:@%+=,-]+$/.test(word)) return word;
  return `"${word
    .replaceAll(/["\\]/g, String.raw`\$&`)
    .replaceAll('\n', String.raw`\n`)
    .replaceAll(/[\p{Cc}\p{Bidi_Control}]/gu, codeEscape)}"`;
}

const codeEscape = (character: string): string => `\\u{${character.charCodeAt(0).toString(16)}}`;

function characterOf(code: string): string {
  const point = Number.parseInt(code, 16);
  if (point <= 0x10ffff) return String.fromCodePoint(point);
  throw invalid(`\\u{${code}} is not a Unicode character`);
}

function blanksEnd(line: string, from: number): number {
  BLANKS.lastIndex = from;
  BLANKS.exec(line);
  return BLANKS.lastIndex;
}

function unescaped(text: string): string {
  return text.replaceAll(
    /\\(?:u\{([0-9a-f]{1,6})\}|(.))/gis,
    (_, code: string | undefined, character: string) =>
      code === undefined ? (ESCAPES[character] ?? character) : characterOf(code),
  );
}
