import { Button } from '../../ui/index.ts';
import { sentence } from '../api/request.ts';
import { copyText } from '../value/copy-text.ts';

/** A shell command with a copy button. */
export const Command = ({ text }: { readonly text: string }) => (
  <span class="command">
    <code class="mono">{text}</code>
    <Button kind="quiet" icon="copy" aria-label="Copy command" onClick={() => void copyText(text)} />
  </span>
);

/** Renders a server message as a sentence. Text in backticks is a command. */
export const Advice = ({ text }: { readonly text: string }) => (
  <>
    {sentence(text)
      .split('`')
      .map((part, at) => (at % 2 === 0 ? part : <code class="inline-command">{part}</code>))}
  </>
);

/** Renders a multi-line server message. Indented lines are shell commands. */
export const ServerText = ({ text }: { readonly text: string }) => (
  <>
    {text
      .split('\n')
      .map((line) =>
        line.startsWith('  ') ? (
          <Command key={line} text={line.trim()} />
        ) : (
          <p key={line}>{sentence(line)}</p>
        ),
      )}
  </>
);

/** The command that gives the same answer as the page. */
export const InTerminal = ({ command }: { readonly command: string }) => (
  <div class="in-terminal quiet">
    In a terminal: <Command text={command} />
  </div>
);
