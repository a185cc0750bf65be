import type { ComponentChildren } from 'preact';
import type { Tone } from './badge.tsx';
import { Icon } from './icon.tsx';

interface NoticeProps {
  readonly tone?: Exclude<Tone, 'plain'>;
  readonly children: ComponentChildren;
}

/** A prominent message, which screen readers announce when it appears. */
export function Notice({ tone = 'accent', children }: NoticeProps) {
  const icon = tone === 'good' ? 'check' : tone === 'accent' ? 'info' : 'bad';
  return (
    <div class={`notice is-${tone}`} role={tone === 'bad' ? 'alert' : 'status'}>
      <Icon name={icon} />
      <div>{children}</div>
    </div>
  );
}
