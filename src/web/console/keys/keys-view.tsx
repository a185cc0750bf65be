import { linkTo, route } from '../shell/route.ts';
import { ValuePane } from '../value/value-pane.tsx';
import { Browser } from './browser.tsx';
import './keys.css';

/** The key list with the selected key's value beside it. On phones, the value replaces the list. */
export function KeysView() {
  const { fields } = route.value;
  const { key = '' } = fields;
  return (
    <div class={`keys ${key === '' ? '' : 'has-key'}`}>
      <Browser />
      {key === '' ? (
        <p class="keys-hint quiet">Select a key to view its value.</p>
      ) : (
        <ValuePane key={key} name={key} back={linkTo('keys', { ...fields, key: undefined })} />
      )}
    </div>
  );
}
