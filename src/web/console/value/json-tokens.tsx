import type { JsonToken } from './kinds.ts';

/** Colours the tokens of pretty-printed JSON. */
export const JsonTokens = ({ tokens }: { readonly tokens: readonly JsonToken[] }) => (
  <>
    {tokens.map(({ text, kind }, at) =>
      kind === 'sign' ? (
        text
      ) : (
        <span key={at} class={`json-${kind}`}>
          {text}
        </span>
      ),
    )}
  </>
);
