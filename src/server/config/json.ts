/** The syntax of a configuration file: JSON with comments and trailing commas. */
import { parse, printParseErrorCode, visit, type ParseError } from 'jsonc-parser';
import { describe } from '../../common/describe.ts';
import { KvraftError } from '../../common/errors.ts';
import { splitLines } from '../../common/input/text.ts';
import type { ConfigNotes } from './fields.ts';

/** Likely causes of a syntax error, by the text at which the parser stopped. */
const CAUSES: readonly (readonly [RegExp, string])[] = [
  [/^$/, 'the file ends too early'],
  [/^['\u2018-\u201f]/, 'names and strings need straight double quotes'],
  [/^#/, 'a comment starts with //'],
  [
    /^"(?:[^"\\\n]|\\["\\/bfnrt]|\\u[\da-fA-F]{4})*\\(?!["\\/bfnrt]|u[\da-fA-F]{4})/,
    'write a backslash as \\\\',
  ],
];

/** Throws `INVALID_CONFIG` with the line and column of a syntax error. */
export function parseConfigJson(
  given: string,
  file: string,
): { readonly value: unknown; readonly notes: ConfigNotes } {
  const text = given.replace(/^\uFEFF/, '');
  try {
    const errors: ParseError[] = [];
    const value: unknown = parse(text, errors, { allowTrailingComma: true });
    if (errors[0] !== undefined) throw syntaxError(text, file, errors[0]);
    return { value, notes: notesOf(text, file) };
  } catch (cause) {
    // The parser is recursive, so deep nesting overflows the stack.
    if (!(cause instanceof RangeError)) throw cause;
    throw new KvraftError('INVALID_CONFIG', `${file}: invalid configuration: the JSON is nested too deeply`, {
      cause,
    });
  }
}

function syntaxError(text: string, file: string, { error, offset }: ParseError): KvraftError {
  const lines = splitLines(text.slice(0, offset));
  const location = `line ${lines.length}, column ${(lines.at(-1) ?? '').length + 1}`;
  const rest = text.slice(offset);
  const cause =
    CAUSES.find(([start]) => start.test(rest))?.[1] ?? parserCause(printParseErrorCode(error), rest);
  return new KvraftError('INVALID_CONFIG', `${file}: ${location}: invalid JSON: ${cause}`);
}

function parserCause(code: string, rest: string): string {
  const point = rest.codePointAt(0)?.toString(16).toUpperCase().padStart(4, '0');
  if (/^[\p{C}\p{Z}]/u.test(rest)) return `remove the invisible character U+${point}`;
  if (code === 'InvalidSymbol') return `unexpected ${describe(/^[^\s,:\]}]*/.exec(rest)?.[0])}`;
  return code.replaceAll(/(?<=.)(?=[A-Z])/g, ' ').toLowerCase();
}

/** Finds the line of each setting, and the settings that appear twice, of which the parser silently keeps the last. */
function notesOf(text: string, file: string): ConfigNotes {
  const notes = { lines: new Map<string, number>(), warnings: [] as string[] };
  const objects: Map<string, number>[] = [];
  const hasLines = /[\r\n]/.test(text.trim());
  visit(
    text,
    {
      onObjectBegin: () => void objects.push(new Map()),
      onObjectEnd: () => void objects.pop(),
      onObjectProperty(name, _offset, _length, linesBefore, _column, parents) {
        const line = linesBefore + 1;
        const steps = [...parents(), name].map((step) =>
          typeof step === 'number' ? `[${step}]` : `.${step}`,
        );
        const location = steps.join('').replace(/^\./, '');
        const first = objects.at(-1)?.get(name);
        if (first !== undefined)
          notes.warnings.push(
            `${file}: line ${line}: ${location}: duplicate setting, which overrides the one on line ${first}`,
          );
        objects.at(-1)?.set(name, line);
        if (hasLines) notes.lines.set(location.toLowerCase(), line);
      },
    },
    { allowTrailingComma: true },
  );
  return notes;
}
