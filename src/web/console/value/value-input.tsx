import type { JSX, TextareaHTMLAttributes } from 'preact';
import { useMemo, useRef, useState } from 'preact/hooks';
import { Button, Dialog } from '../../ui/index.ts';
import { jsonFaultOf, type JsonFault } from './json-fault.ts';
import { isJson } from './kinds.ts';
import { applyEdit, withLineFeeds } from './line-ends.ts';

interface TextAreaProps extends Omit<TextareaHTMLAttributes, 'onInput'> {
  readonly text: string;
  readonly onText: (text: string) => void;
}

/** A text area for stored values, which keeps their line ends. */
export const TextArea = ({ text, onText, ...rest }: TextAreaProps) => (
  <textarea
    class="input mono"
    spellcheck={false}
    {...rest}
    value={withLineFeeds(text)}
    onInput={({ currentTarget: { value, selectionEnd } }) => onText(applyEdit(text, value, selectionEnd))}
  />
);

interface JsonCheck {
  /** Says where the JSON is invalid. Render it directly after the text area. */
  readonly message: JSX.Element;
  /** Render this outside the form. */
  readonly dialog: JSX.Element | null;
  /** Calls `save`. If the JSON is invalid, asks first. */
  readonly confirm: (save: () => void) => void;
}

const faultText = ({ line, column, reason }: JsonFault): string =>
  `Invalid JSON at line ${line}, column ${column}: ${reason}.`;

/** Validates `text` if the value was JSON `before`, or if it is new and starts like JSON. */
export function useJsonCheck(before: string, text: string): JsonCheck {
  const wasJson = useMemo(() => isJson(before), [before]);
  const isExpected = wasJson || (before === '' && /^\s*[[{]/.test(text));
  const fault = useMemo(() => (isExpected ? jsonFaultOf(withLineFeeds(text)) : null), [isExpected, text]);
  const [pending, setPending] = useState<{ readonly save: () => void } | null>(null);
  const line = useRef<HTMLParagraphElement>(null);
  const showFault = (): void => {
    const area = line.current?.previousElementSibling;
    if (fault === null || !(area instanceof HTMLTextAreaElement)) return;
    // Focusing scrolls to the caret, but not to a selection.
    area.blur();
    area.setSelectionRange(fault.offset, fault.offset);
    area.focus();
  };
  const cancel = (): void => setPending(null);
  return {
    confirm: (save) => (fault === null ? save() : setPending({ save })),
    // The line is always present, so that the controls below it do not move while the user types.
    message: (
      <p ref={line} class="json-fault field-fault">
        {fault !== null && (
          <>
            {faultText(fault)}
            <Button kind="quiet" onClick={showFault}>
              Go to error
            </Button>
          </>
        )}
      </p>
    ),
    dialog: pending && fault && (
      <Dialog
        title="Save invalid JSON?"
        onClose={cancel}
        onSubmit={() => {
          cancel();
          pending.save();
        }}
        actions={
          <>
            <Button autofocus onClick={cancel}>
              Keep editing
            </Button>
            <Button kind="danger" type="submit">
              Save anyway
            </Button>
          </>
        }
      >
        <p>{faultText(fault)}</p>
        <p class="quiet">Programs that parse this value as JSON will fail.</p>
      </Dialog>
    ),
  };
}
