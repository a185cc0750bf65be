import { Button, Field, Notice, toast } from '../../ui/index.ts';
import { spanText } from '../../ui/figures.ts';
import { ownChanges } from '../keys/own-changes.ts';
import { useUnsaved } from '../shell/unsaved.ts';
import { now } from '../shell/visible.ts';
import { textOf } from './kinds.ts';
import type { Draft, OpenKey } from './open-key.ts';
import { TextArea, useJsonCheck } from './value-input.tsx';

/** Edits a value. Saving succeeds only if the key has not changed in the meantime. */
export function Editor({ open, draft }: { readonly open: OpenKey; readonly draft: Draft }) {
  const { text, ttl, seen } = draft;
  const before = seen === null ? '' : (textOf(seen.bytes, true) ?? '');
  const json = useJsonCheck(before, text);
  useUnsaved(text !== before || ttl !== '');
  const save = async (): Promise<void> => {
    if (!(await open.save())) return;
    toast('Saved.');
    ownChanges.value++;
  };
  const submit = (): void => json.confirm(() => void save());
  // A successful save closes the editor, which would discard anything typed in the meantime.
  const isSaving = open.isBusy.value;
  const left =
    seen?.expiresAt == null ? 'no expiry' : `${spanText(Math.max(0, seen.expiresAt - now.value))} remaining`;
  return (
    <>
      <form
        class="editor"
        onSubmit={(event) => {
          event.preventDefault();
          submit();
        }}
        onKeyDown={(event) => {
          if (event.key === 'Enter' && (event.ctrlKey || event.metaKey)) submit();
        }}
      >
        <TextArea
          aria-label="Value"
          autofocus
          readOnly={isSaving}
          text={text}
          onText={(to) => (open.draft.value = { ...draft, text: to })}
        />
        {json.message}
        {/* The text area shrinks to make space for this, so the buttons below it do not move under the pointer. */}
        {open.isOutdated.value && (
          <Notice tone="warn">
            This key has changed since you started editing.{' '}
            <Button kind="quiet" onClick={() => open.showConflict()}>
              Show changes
            </Button>
          </Notice>
        )}
        <div class="editor-end">
          <Field
            label="Time to live"
            placeholder={left}
            readOnly={isSaving}
            value={ttl}
            onInput={({ currentTarget }) => {
              open.draft.value = { ...draft, ttl: currentTarget.value };
            }}
            hint="Seconds, a duration such as 10m, 2h or 7d, or “never”."
          />
          <Button
            onClick={() => {
              open.draft.value = null;
            }}
          >
            Cancel
          </Button>
          <Button kind="primary" type="submit" isBusy={isSaving} title="Ctrl+Enter">
            Save
          </Button>
        </div>
      </form>
      {json.dialog}
    </>
  );
}
