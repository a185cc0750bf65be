import { CommanderError, InvalidArgumentError, type Command } from 'commander';
import { invalid, isSystemError, KvraftError, messageOf, ProtectedModeError } from '../../common/errors.ts';
import { coloured } from '../terminal/colours.ts';
import { exitCodeOf, exitCodes } from '../../common/exit-codes.ts';

/**
 * True if the arguments pass `--json` to a command that supports it. In that case Commander's plain-text
 * usage errors are suppressed, and `reportError` prints them as JSON.
 */
export function asksForJson(program: Command, words: readonly string[]): boolean {
  let command: Command | undefined;
  for (const name of words) {
    const inner = (command ?? program).commands.find(
      (each) => each.name() === name || each.aliases().includes(name),
    );
    if (inner === undefined) break;
    command = inner;
  }
  const end = words.indexOf('--');
  const options = end === -1 ? words : words.slice(0, end);
  if (!options.includes('--json') || !command?.options.some(({ long }) => long === '--json')) return false;
  command.configureOutput({ writeErr: () => undefined });
  return true;
}

/** Prints an error to standard error, as one line of text or JSON, and returns the exit code. */
export function reportError(error: unknown, asJson: boolean): number {
  // An action has called the parser of an option, so Commander has not seen this error.
  if (error instanceof InvalidArgumentError) return reportError(invalid(error.message), asJson);
  if (error instanceof CommanderError) {
    if (error.exitCode === 0) return exitCodes.done;
    // Commander has already printed the plain-text message.
    if (asJson) writeJson({ code: 'INVALID_ARGUMENT', message: error.message.replace(/^error: /, '') });
    return exitCodes.usage;
  }
  if (asJson) writeJson(errorJson(error));
  // Any other error is a bug in kvraft, so print its stack trace.
  else if (!(error instanceof KvraftError || isSystemError(error))) console.error(error);
  else console.error(coloured(process.stderr, 'red', `kvraft: ${messageOf(error)}`));
  if (
    !asJson &&
    error instanceof KvraftError &&
    error.code === 'UNAUTHENTICATED' &&
    !(error instanceof ProtectedModeError)
  )
    console.error(
      '(set KVRAFT_USER and KVRAFT_PASSWORD, or KVRAFT_TOKEN, or add credentials to ~/.kvraft_credentials)',
    );
  return exitCodeOf(error);
}

const writeJson = (error: object): void => console.error(JSON.stringify({ error }));

function errorJson(error: unknown): object {
  const message = messageOf(error);
  if (error instanceof KvraftError) {
    const { code, outcome, retryable, version } = error;
    return { code, message, outcome, retryable, ...(version !== undefined && { version }) };
  }
  if (isSystemError(error)) return { code: (error as NodeJS.ErrnoException).code, message };
  return { code: 'INTERNAL', message, ...(error instanceof Error && { stack: error.stack }) };
}

/** Prints a notice, such as what the command is waiting for, to standard error as text or JSON. */
export function reportNotice(command: Command, notice: string): void {
  printNotice(notice, command.opts());
}

/** Like `reportNotice`, for code that has only the command's options. */
export function printNotice(notice: string, { json }: { readonly json?: true }): void {
  console.error(json ? JSON.stringify({ notice }) : `kvraft: ${notice}`);
}
