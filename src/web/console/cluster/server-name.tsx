/** Colours are given by the order of the ids, and stay those of their servers on every page. */
export const colourOfServer = (id: number): string => `var(--series-${(id % 7) + 1})`;

export const ServerName = ({ id }: { readonly id: number }) => (
  <span class="server-name">
    <span class="dot" style={{ background: colourOfServer(id) }} />
    Server {id}
  </span>
);
