import './tokens.css';
import './base.css';
import './components.css';

export { Badge, type Tone } from './badge.tsx';
export { Button } from './button.tsx';
export { Choice } from './choice.tsx';
export { Dialog, Hidden } from './dialog.tsx';
export { Field } from './field.tsx';
export { Icon, type IconName } from './icon.tsx';
export { Mark } from './mark.tsx';
export { Notice } from './notice.tsx';
export { Table, type Column } from './table.tsx';
export { Tabs } from './tabs.tsx';
export { colourOfServer, ThemeButton } from './theme.tsx';
export { toast, Toasts } from './toast.tsx';
