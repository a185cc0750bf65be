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
