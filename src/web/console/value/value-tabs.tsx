import { useEffect, useState } from 'preact/hooks';
import { Button, Notice, Tabs } from '../../ui/index.ts';
import { bytesText } from '../../ui/figures.ts';
import type { Entry } from '../api/keys.ts';
import { hexLines, isJson, layOut, pictureType, textOf } from './kinds.ts';
import type { OpenKey } from './open-key.ts';

type Form = 'picture' | 'json' | 'text' | 'hex';

const titles: Readonly<Record<Form, string>> = {
  picture: 'Image',
  json: 'JSON',
  text: 'Text',
  hex: 'Hex',
};

/** Larger hex dumps are slow to render and of little use. */
const HEX_BYTES_MAX = 32 * 1_024;

/** Shows the value in every format that applies, with the most specific format first. */
export function ValueTabs({ open, entry }: { readonly open: OpenKey; readonly entry: Entry }) {
  const { bytes, size } = entry;
  const isWhole = open.isWhole;
  const text = textOf(bytes, isWhole);
  const forms: Form[] = [
    ...(pictureType(bytes) === null ? [] : (['picture'] as const)),
    ...(text !== null && isWhole && isJson(text) ? (['json'] as const) : []),
    ...(text === null ? [] : (['text'] as const)),
    'hex',
  ];
  const [chosen, setChosen] = useState<Form | null>(null);
  const form = forms.find((form) => form === chosen) ?? forms[0] ?? 'hex';
  return (
    <Tabs
      label="Value format"
      tabs={forms.map((id) => ({ id, title: titles[id] }))}
      current={form}
      onSelect={setChosen}
    >
      {!isWhole && (
        <Notice>
          Showing the first {bytesText(bytes.length)} of {bytesText(size)}.{' '}
          <Button kind="quiet" isBusy={open.isBusy.value} onClick={() => void open.loadAll()}>
            Load all
          </Button>
        </Notice>
      )}
      {form === 'picture' &&
        (isWhole ? <Picture bytes={bytes} /> : <p class="quiet">Load the whole value to view the image.</p>)}
      {form === 'json' && <Json text={text ?? ''} />}
      {form === 'text' && (
        <pre class="value-text">{text === '' ? <span class="quiet">empty</span> : text}</pre>
      )}
      {form === 'hex' && <Hex bytes={bytes} />}
    </Tabs>
  );
}

const Json = ({ text }: { readonly text: string }) => (
  <pre class="value-text">
    {layOut(text).map(({ text, kind }, at) =>
      kind === 'sign' ? (
        text
      ) : (
        <span key={at} class={`json-${kind}`}>
          {text}
        </span>
      ),
    )}
  </pre>
);

function Hex({ bytes }: { readonly bytes: Uint8Array }) {
  const perLine = innerWidth < 640 ? 8 : 16;
  return (
    <>
      <pre class="value-hex">{hexLines(bytes.subarray(0, HEX_BYTES_MAX), perLine)}</pre>
      {bytes.length > HEX_BYTES_MAX && (
        <p class="quiet">The hex dump is truncated. Download the value to see all of it.</p>
      )}
    </>
  );
}

/** Displays an image in a format that cannot contain scripts. */
function Picture({ bytes }: { readonly bytes: Uint8Array<ArrayBuffer> }) {
  const [address, setAddress] = useState<string | null>(null);
  const [isBroken, setBroken] = useState(false);
  useEffect(() => {
    const url = URL.createObjectURL(new Blob([bytes], { type: pictureType(bytes) ?? '' }));
    setAddress(url);
    return () => URL.revokeObjectURL(url);
  }, [bytes]);
  if (isBroken) return <p class="quiet">The value looks like an image, but the browser cannot display it.</p>;
  return address === null ? null : (
    <img class="value-picture" src={address} alt="The value as an image" onError={() => setBroken(true)} />
  );
}
