import { linkTo, place } from '../shell/address.ts';
import { ValuePane } from '../value/value-pane.tsx';
import { Browser } from './browser.tsx';
import './keys.css';

/** The keys of one folder, and beside them, or on phones in their place, the value of one. */
export function KeysView() {
  const { fields } = place.value;
  const { key = '' } = fields;
  return (
    <div class={`keys ${key === '' ? '' : 'has-key'}`}>
      <Browser />
      {key === '' ? (
        <p class="keys-hint quiet">Choose a key to see its value.</p>
      ) : (
        <ValuePane key={key} name={key} back={linkTo('keys', { ...fields, key: undefined })} />
      )}
    </div>
  );
}
