import { useState } from 'preact/hooks';
import { Button, Choice, Notice } from '../../ui/index.ts';
import { useUnsaved } from '../shell/unsaved.ts';
import { textOf } from './kinds.ts';
import { diff, isClash, merge, type DiffLine } from './merging.ts';
import type { Conflict, OpenKey } from './open-key.ts';

const choices = [
  { value: 'both', title: 'Both' },
  { value: 'mine', title: 'Mine' },
  { value: 'theirs', title: 'Theirs' },
] as const;
type Choosing = (typeof choices)[number]['value'];

/** Nothing is lost unless somebody says so. */
const UNCHOSEN: Choosing = 'both';

const signs = { same: ' ', gone: '−', new: '+', 'left-out': '⋯' } as const;

const Lines = ({ lines }: { readonly lines: readonly DiffLine[] }) => (
  <pre class="diff">
    {lines.map(({ kind, text }, at) => (
      <span key={at} class={`diff-line is-${kind}`}>
        {signs[kind]} {text}
        {'\n'}
      </span>
    ))}
  </pre>
);

/** Somebody was faster: shows what he changed, and puts both together. */
export function MergePane({ open, conflict }: { readonly open: OpenKey; readonly conflict: Conflict }) {
  const { draft, theirs } = conflict;
  useUnsaved(true);
  const before = draft.seen === null ? '' : (textOf(draft.seen.bytes, true) ?? '');
  const after = theirs === null ? null : textOf(theirs.bytes, theirs.bytes.length >= theirs.size);
  if (theirs === null || after === null) {
    return (
      <div class="merge">
        <Notice tone="warn">
          <strong>Somebody was faster.</strong>{' '}
          {theirs === null
            ? 'The key was deleted while you edited it.'
            : 'The key now has a value that is no text.'}
        </Notice>
        <div class="merge-actions">
          <Button onClick={() => open.settle(null)}>Drop my text</Button>
          <Button kind="primary" onClick={() => open.settle(draft.text)}>
            Go on with my text
          </Button>
        </div>
      </div>
    );
  }
  return <TextMerge open={open} conflict={conflict} before={before} after={after} />;
}

interface TextMergeProps {
  readonly open: OpenKey;
  readonly conflict: Conflict;
  readonly before: string;
  readonly after: string;
}

function TextMerge({ open, conflict: { draft, theirs }, before, after }: TextMergeProps) {
  const pieces = merge(draft.text, before, after);
  const [chosen, setChosen] = useState<Readonly<Record<number, Choosing>>>({});
  const clashes = pieces.filter(isClash).length;
  const merged = (): string =>
    pieces
      .flatMap((piece, at) => {
        if (!isClash(piece)) return piece.lines;
        const choice = chosen[at] ?? UNCHOSEN;
        return choice === 'both' ? [...piece.theirs, ...piece.mine] : piece[choice];
      })
      .join('\n');
  return (
    <div class="merge">
      <Notice tone="warn">
        <strong>Somebody was faster.</strong>{' '}
        {draft.seen === null
          ? `The key was made meanwhile: it has version ${theirs?.version}.`
          : `While you edited version ${draft.seen.version}, version ${theirs?.version} was written.`}{' '}
        Your text is not lost, and not saved yet.
      </Notice>
      <h3>What has changed meanwhile</h3>
      <Lines lines={diff(before, after)} />
      {clashes === 0 ? (
        <p>Your changes are in other lines: both fit together.</p>
      ) : (
        <h3>Both of you have changed the same lines. Which are to stay?</h3>
      )}
      {pieces.map(
        (piece, at) =>
          isClash(piece) && (
            <div key={at} class="clash">
              <Choice
                label="Which lines are to stay"
                options={choices}
                value={chosen[at] ?? UNCHOSEN}
                onChange={(choice) => setChosen({ ...chosen, [at]: choice })}
              />
              <Lines
                lines={[
                  ...piece.theirs.map(
                    (text) => ({ kind: chosen[at] === 'mine' ? 'gone' : 'new', text }) as const,
                  ),
                  ...piece.mine.map(
                    (text) => ({ kind: chosen[at] === 'theirs' ? 'gone' : 'new', text }) as const,
                  ),
                ]}
              />
            </div>
          ),
      )}
      <div class="merge-actions">
        <Button onClick={() => open.settle(null)}>Drop my changes</Button>
        <Button onClick={() => open.settle(draft.text)}>Go on with my text alone</Button>
        <Button kind="primary" onClick={() => open.settle(merged())}>
          Put both together
        </Button>
      </div>
    </div>
  );
}
