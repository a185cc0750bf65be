import { styleText } from 'node:util';
import type { HelpConfiguration } from 'commander';
import { escapeControls } from '../../base/escape.ts';
import { OWN_ESCAPE } from './terminal.ts';

type Format = Parameters<typeof styleText>[0];

/** True if the stream is a colour terminal and NO_COLOR is not set (https://no-color.org). */
export const hasColours = (stream: NodeJS.WriteStream): boolean =>
  stream.isTTY && (process.env['NO_COLOR'] ?? '') === '' && stream.hasColors();

/** Colours the text if the stream supports colours, and otherwise returns it unchanged. The result must pass through `printable`. */
export const coloured = (stream: NodeJS.WriteStream, format: Format, text: string): string =>
  hasColours(stream) ? always(format, escapeControls(text)).replaceAll('\x1b', OWN_ESCAPE) : text;

const always = (format: Format, text: string): string => styleText(format, text, { validateStream: false });

/** Commander strips these styles if the output stream does not support colours. */
export const helpStyles: HelpConfiguration = {
  styleTitle: (text) => always('bold', text),
  styleCommandText: (text) => always('cyan', text),
  styleSubcommandText: (text) => always('cyan', text),
  styleOptionText: (text) => always('cyan', text),
};
