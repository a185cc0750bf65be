/** The first byte of a TLS handshake, with which no text line starts. */
const TLS_HANDSHAKE = 0x16;

/**
 * Matches the last word of an HTTP request line, and the headers that every browser request or request body requires.
 */
const http = /(?:^|[ \t])HTTP\/[^ \t]*[ \t]*$|^(?:Host|Content-Length|Transfer-Encoding):/i;

/**
 * True if an invalid command line looks like HTTP or TLS. A web page can make a browser send either to any
 * port, with a body or session ticket that the page chooses, so nothing after such a line may be parsed as
 * commands.
 */
export const isForeignLine = (bytes: Buffer, start: number, end: number): boolean =>
  bytes[start] === TLS_HANDSHAKE || http.test(bytes.toString('latin1', start, end));
