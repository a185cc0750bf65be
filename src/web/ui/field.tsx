import type { ComponentChildren, InputHTMLAttributes } from 'preact';
import { useId } from 'preact/hooks';

type FieldProps = InputHTMLAttributes & {
  readonly label: string;
  readonly hint?: ComponentChildren;
  /** A validation error to show below the input. */
  readonly fault?: string | undefined;
};

/** A single-line input with a label above it. */
export function Field({ label, hint, fault, ...input }: FieldProps) {
  const id = useId();
  return (
    <div class="field">
      <label class="field-label" for={id}>
        {label}
      </label>
      <input
        autocomplete="off"
        spellcheck={false}
        {...input}
        id={id}
        class="input"
        aria-invalid={fault !== undefined}
        aria-describedby={`${id}-more`}
      />
      <div id={`${id}-more`}>
        {fault !== undefined ? (
          <p class="field-fault">{fault}</p>
        ) : (
          hint !== undefined && <p class="field-hint">{hint}</p>
        )}
      </div>
    </div>
  );
}
