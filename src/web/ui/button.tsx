import type { ButtonHTMLAttributes, ComponentChildren } from 'preact';
import { Icon, type IconName } from './icon.tsx';

interface ButtonProps extends Omit<ButtonHTMLAttributes, 'icon'> {
  /** `primary`: what the page is for, one at most at a time. `danger`: cannot be undone. `quiet`: beside other things. */
  readonly kind?: 'plain' | 'primary' | 'danger' | 'quiet';
  readonly icon?: IconName;
  /** What it does is under way: it takes no second press. */
  readonly isBusy?: boolean;
  readonly children?: ComponentChildren;
}

/** Without children, it is as wide as its icon, and `aria-label` says what it does. */
export function Button({ kind = 'plain', icon, isBusy = false, children, onClick, ...rest }: ButtonProps) {
  const isIcon = children === undefined;
  return (
    <button
      type="button"
      title={isIcon ? rest['aria-label'] : undefined}
      {...rest}
      class={`button is-${kind} ${isIcon ? 'is-icon' : ''}`}
      aria-busy={isBusy}
      onClick={isBusy ? (event) => event.preventDefault() : onClick}
    >
      {icon !== undefined && <Icon name={icon} />}
      {children}
    </button>
  );
}
