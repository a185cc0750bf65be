import { useState } from 'preact/hooks';
import { bytesText } from '../../ui/figures.ts';
import { Button, Choice, Notice } from '../../ui/index.ts';
import { useUnsaved } from '../shell/unsaved.ts';
import { textOf } from './kinds.ts';
import { diff, isConflict, merge, type DiffLine } from './merging.ts';
import type { Conflict, OpenKey, Snapshot } from './open-key.ts';

const choices = [
  { value: 'both', title: 'Both' },
  { value: 'mine', title: 'Mine' },
  { value: 'theirs', title: 'Theirs' },
] as const;
type Choosing = (typeof choices)[number]['value'];

/** Keep both sides by default, so that nothing is lost unless the user chooses. */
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

const isTruncated = ({ bytes, size }: Snapshot): boolean => bytes.length < size;

function unmergeableText(theirs: Snapshot | null): string {
  if (theirs === null) return 'The key was deleted while you were editing it.';
  if (theirs.collection !== null) return `The key is now a Redis ${theirs.collection}.`;
  if (isTruncated(theirs)) return `The value now has ${bytesText(theirs.size)}, which is too large to merge.`;
  return 'The key now has a binary value.';
}

/** Shows a concurrent change and lets the user merge it with the draft. */
export function MergePane({ open, conflict }: { readonly open: OpenKey; readonly conflict: Conflict }) {
  const { draft, theirs } = conflict;
  useUnsaved(true);
  const before = draft.seen === null ? '' : (textOf(draft.seen.bytes, true) ?? '');
  // Merging with a truncated value would remove the rest of it.
  const after =
    theirs === null || theirs.collection !== null || isTruncated(theirs) ? null : textOf(theirs.bytes, true);
  if (after === null) {
    return (
      <div class="merge">
        <Notice tone="warn">
          <strong>Edit conflict.</strong> {unmergeableText(theirs)}
        </Notice>
        <div class="merge-actions">
          <Button onClick={() => open.settle(null)}>Discard my changes</Button>
          <Button kind="primary" onClick={() => open.settle(draft.text)}>
            Keep my version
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
  const regions = merge(draft.text, before, after);
  const [chosen, setChosen] = useState<Readonly<Record<number, Choosing>>>({});
  const conflictCount = regions.filter(isConflict).length;
  const merged = (): string =>
    regions
      .flatMap((region, at) => {
        if (!isConflict(region)) return region.lines;
        const choice = chosen[at] ?? UNCHOSEN;
        return choice === 'both' ? [...region.theirs, ...region.mine] : region[choice];
      })
      .join('\n');
  return (
    <div class="merge">
      <Notice tone="warn">
        <strong>Edit conflict.</strong>{' '}
        {draft.seen === null
          ? `Another client created the key (version ${theirs?.version}).`
          : `Version ${theirs?.version} was written while you were editing version ${draft.seen.version}.`}{' '}
        Your changes have not been saved yet.
      </Notice>
      <h3>Their changes</h3>
      <Lines lines={diff(before, after)} />
      {conflictCount === 0 ? (
        <p>The changes affect different lines and can be merged automatically.</p>
      ) : (
        <h3>Both changes affect the same lines. Choose which to keep.</h3>
      )}
      {regions.map(
        (region, at) =>
          isConflict(region) && (
            <div key={at} class="clash">
              <Choice
                label="Lines to keep"
                options={choices}
                value={chosen[at] ?? UNCHOSEN}
                onChange={(choice) => setChosen({ ...chosen, [at]: choice })}
              />
              <Lines
                lines={[
                  ...region.theirs.map(
                    (text) => ({ kind: chosen[at] === 'mine' ? 'gone' : 'new', text }) as const,
                  ),
                  ...region.mine.map(
                    (text) => ({ kind: chosen[at] === 'theirs' ? 'gone' : 'new', text }) as const,
                  ),
                ]}
              />
            </div>
          ),
      )}
      <div class="merge-actions">
        <Button onClick={() => open.settle(null)}>Discard my changes</Button>
        <Button onClick={() => open.settle(draft.text)}>Keep my version</Button>
        <Button kind="primary" onClick={() => open.settle(merged())}>
          Merge
        </Button>
      </div>
    </div>
  );
}
