/** A server's colour depends only on its ID, so it is the same in every view. */
export const colourOfServer = (id: number): string => `var(--series-${(id % 7) + 1})`;

export const ServerName = ({ id }: { readonly id: number }) => (
  <span class="server-name">
    <span class="dot" style={{ background: colourOfServer(id) }} />
    Server {id}
  </span>
);
