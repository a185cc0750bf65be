import { limits } from './limits.ts';

const QUOTE = 0x22;
const COMMA = 0x2c;
const BACKSLASH = 0x5c;
const OPEN_ARRAY = 0x5b;
const CLOSE_ARRAY = 0x5d;
const OPEN_OBJECT = 0x7b;
const CLOSE_OBJECT = 0x7d;

/**
 * Parses JSON that a client has sent. Throws a `SyntaxError` for invalid JSON, and for JSON past `jsonDepthMax` or `decodedValuesMax`:
 * code that reads the result recurses, and a tiny value takes far more memory than its text.
 */
export function parseJson(text: string): unknown {
  if (text.length > limits.jsonDepthMax) checkLimits(text);
  return JSON.parse(text);
}

function checkLimits(text: string): void {
  const { jsonDepthMax, decodedValuesMax } = limits;
  let depth = 0;
  let values = 0;
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (code === QUOTE) at = closingQuote(text, at);
    else if (code === CLOSE_ARRAY || code === CLOSE_OBJECT) depth--;
    else if (code === COMMA || code === OPEN_ARRAY || code === OPEN_OBJECT) {
      if (code !== COMMA && ++depth > jsonDepthMax)
        throw new SyntaxError(`JSON is nested too deeply: the limit is ${jsonDepthMax} levels`);
      if (++values > decodedValuesMax)
        throw new SyntaxError(`JSON has too many values: the limit is ${decodedValuesMax}`);
    }
  }
}

/** The index of the quote that ends the string, or the length of the text if there is none. */
export function closingQuote(text: string, opening: number): number {
  for (let at = text.indexOf('"', opening + 1); at !== -1; at = text.indexOf('"', at + 1)) {
    let backslashes = 0;
    while (text.charCodeAt(at - 1 - backslashes) === BACKSLASH) backslashes++;
    if (backslashes % 2 === 0) return at;
  }
  return text.length;
}
