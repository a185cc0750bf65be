import type { ComponentChildren } from 'preact';
import { useId } from 'preact/hooks';

interface ChoiceProps<Value extends string> {
  /** The group's accessible name, which is not displayed. */
  readonly label: string;
  readonly options: readonly { readonly value: Value; readonly title: ComponentChildren }[];
  readonly value: Value;
  readonly onChange: (value: Value) => void;
}

/** A segmented control for choosing one of a few options. */
export function Choice<Value extends string>({ label, options, value, onChange }: ChoiceProps<Value>) {
  const name = useId();
  return (
    <fieldset class="choice">
      <legend class="unseen">{label}</legend>
      {options.map((option) => (
        <label key={option.value}>
          <input
            class="unseen"
            type="radio"
            name={name}
            checked={option.value === value}
            onChange={() => onChange(option.value)}
          />
          {option.title}
        </label>
      ))}
    </fieldset>
  );
}
