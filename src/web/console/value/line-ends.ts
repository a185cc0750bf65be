/** A text area turns CRLF and CR into LF. These functions keep the line ends that the user has not touched. */

const LINE_END = /\r\n?|\n/g;

/** The text as a text area holds it. */
export const withLineFeeds = (text: string): string => text.replaceAll(LINE_END, '\n');

const lineEndsIn = (shown: string): number => shown.split('\n').length - 1;

/**
 * Applies one edit in a text area to `text`. `shown` is the new content, and `caret` the position after the
 * edit, which identifies the edited one of several equal lines. New lines end like the line that was edited.
 */
export function applyEdit(text: string, shown: string, caret: number): string {
  if (!text.includes('\r')) return shown;
  const before = withLineFeeds(text);
  const common = Math.min(before.length, shown.length);
  let [head, tail] = [0, 0];
  while (tail < Math.min(common, shown.length - caret) && before.at(-1 - tail) === shown.at(-1 - tail))
    tail++;
  while (head + tail < common && before[head] === shown[head]) head++;
  while (head + tail < common && before.at(-1 - tail) === shown.at(-1 - tail)) tail++;

  const old = text.match(LINE_END) ?? [];
  const [keptHead, keptTail] = [
    lineEndsIn(shown.slice(0, head)),
    lineEndsIn(shown.slice(shown.length - tail)),
  ];
  const lines = shown.split('\n');
  const added = Array.from(
    { length: lines.length - 1 - keptHead - keptTail },
    () => old[keptHead] ?? old.at(-1),
  );
  const ends = [...old.slice(0, keptHead), ...added, ...old.slice(old.length - keptTail)];
  // CR directly before LF would be read as a single line end.
  for (let at = ends.length - 1; at > 0; at--)
    if (ends[at - 1] === '\r' && lines[at] === '' && ends[at] === '\n') ends[at - 1] = '\r\n';
  return lines.map((line, at) => line + (ends[at] ?? '')).join('');
}
