import type { ComponentChildren, InputHTMLAttributes } from 'preact';
import { useId } from 'preact/hooks';

type FieldProps = InputHTMLAttributes & {
  readonly label: string;
  readonly hint?: ComponentChildren;
  /** What is wrong with what was typed. */
  readonly fault?: string | undefined;
};

/** A line to type into, with its name above. */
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
