/** The ways in which editors, shells and operating systems save the same text. */

const utf16 = (text: string): Buffer => Buffer.from(text, 'utf16le');

const layouts: Readonly<Record<string, (text: string) => string>> = {
  'as given': (text) => text,
  CRLF: (text) => text.replaceAll('\n', '\r\n'),
  CR: (text) => text.replaceAll('\n', '\r'),
  'no final newline': (text) => text.trimEnd(),
  'empty lines': (text) => `\n${text.replaceAll('\n', '\n\n')}\n`,
  'trailing blanks': (text) => text.replaceAll('\n', ' \t\n'),
  'trailing blanks and CRLF': (text) => `${text.replaceAll('\n', ' \r\n')} \r\n`,
  indented: (text) => text.replaceAll(/^/gm, '  \t'),
};

const encodings: Readonly<Record<string, (text: string) => Buffer>> = {
  'UTF-8': (text) => Buffer.from(text),
  'UTF-8 with a byte order mark': (text) => Buffer.from(`\ufeff${text}`),
  'UTF-16LE': (text) => utf16(`\ufeff${text}`),
  'UTF-16BE': (text) => utf16(`\ufeff${text}`).swap16(),
};

/** Named forms of a text with LF line endings, all of which must have its meaning. */
export const savedForms = (text: string): [string, Buffer][] =>
  Object.entries(layouts).flatMap(([layout, arrange]) =>
    Object.entries(encodings).map(([encoding, encode]): [string, Buffer] => [
      `${layout}, ${encoding}`,
      encode(arrange(text)),
    ]),
  );

/** Forms that must be refused, each with the cause that the message must name. */
export const unsupportedForms = (text: string): [RegExp, Buffer][] => [
  [/:1: .*UTF-16 without a byte order mark/, utf16(text)],
  [/:1: .*UTF-16 without a byte order mark/, utf16(text).swap16()],
  [/:1: UTF-32/, Buffer.from(Uint32Array.from(`\ufeff${text}`, (each) => each.charCodeAt(0)).buffer)],
  [/:1: .*compressed with gzip/, Buffer.from(`\x1f\x8b\x08\0${text}`, 'latin1')],
];
