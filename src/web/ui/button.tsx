import type { ButtonHTMLAttributes, ComponentChildren } from 'preact';
import { Icon, type IconName } from './icon.tsx';

interface ButtonProps extends Omit<ButtonHTMLAttributes, 'icon'> {
  /** `primary` is the main action (at most one at a time), `danger` is irreversible, and `quiet` is secondary. */
  readonly kind?: 'plain' | 'primary' | 'danger' | 'quiet';
  readonly icon?: IconName;
  /** True while the action is in progress. Further clicks are ignored. */
  readonly isBusy?: boolean;
  readonly children?: ComponentChildren;
}

/** A button. Without children, it shows only its icon and needs an `aria-label`. */
export function Button({ kind = 'plain', icon, isBusy = false, children, onClick, ...rest }: ButtonProps) {
  const isIcon = children === undefined;
  return (
    <button
      type="button"
      title={isIcon ? rest['aria-label'] : undefined}
      {...rest}
      class={`button is-${kind} ${isIcon ? 'is-icon' : ''}`}
      aria-busy={isBusy}
      aria-disabled={isBusy || undefined}
      onClick={isBusy ? (event) => event.preventDefault() : onClick}
    >
      {icon !== undefined && <Icon name={icon} />}
      {children}
    </button>
  );
}
