/** Short values that users type in options, variables and settings. Keys, values and prefixes must not pass through these functions. */

/** Whitespace, and the invisible characters that come with text copied from a web page. */
const isBlank = (character: string): boolean => /[\s\u200b\u2060]/.test(character);

function trim(text: string, isDropped: (character: string) => boolean): string {
  let [start, end] = [0, text.length];
  while (start < end && isDropped(text.charAt(start))) start++;
  while (start < end && isDropped(text.charAt(end - 1))) end--;
  return text.slice(start, end);
}

/** Trims a number, duration, size, address, token or keyword. */
export const trimWord = (text: string): string => trim(text, isBlank);

/** Trims the name of a user or role. Other blanks, such as U+00A0, are valid parts of a name. */
export const trimName = (text: string): string => trim(text, (character) => ' \t\r\n'.includes(character));

/** Splits a list whose items are separated by commas or whitespace. */
export const splitList = (text: string): string[] =>
  text
    .split(/[,\s]+/)
    .map(trimWord)
    .filter((item) => item !== '');

/** Whether the text is enclosed in quotes, which `docker run --env-file`, for example, does not remove. */
export const isQuoted = (text: string): boolean => /^(["']).*\1$/s.test(text);

/** Returns the reason why a path is probably not what the user meant, or null. */
export function warningAboutPath(path: string): string | null {
  if (path !== trimWord(path)) return 'starts or ends with whitespace';
  if (isQuoted(path)) return 'includes its quotes';
  if (/^~(?:[/\\]|$)/.test(path)) return 'starts with ~, which is not expanded to the home directory';
  if (/^\$\w|\$\{\w+\}|^%\w+%/.test(path)) return 'contains a variable, which is not expanded';
  if (/\p{Cc}/u.test(path)) return 'contains a control character; in JSON, write a backslash as \\\\';
  return null;
}
