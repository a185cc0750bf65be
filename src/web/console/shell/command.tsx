import { Button } from '../../ui/index.ts';
import { sentence } from '../api/ask.ts';
import { copyText } from '../value/copy-text.ts';

/** A command to run in a shell. */
export const Command = ({ text }: { readonly text: string }) => (
  <span class="command">
    <code class="mono">{text}</code>
    <Button kind="quiet" icon="copy" aria-label="Copy the command" onClick={() => void copyText(text)} />
  </span>
);

/** What a server says in several lines; those that stand further right are commands. */
export const Told = ({ text }: { readonly text: string }) => (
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
