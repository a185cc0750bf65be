/** Headers, with lowercase names. */
export type HttpFields = Readonly<Record<string, string>>;

/** The response to an HTTP request, for any HTTP version. Nothing is sent after it ends. */
export interface HttpReply {
  /** True once part of the response was sent. */
  readonly hasBegun: boolean;
  /** True if output waits for the client to open the window of this HTTP/2 stream. */
  readonly isBlocked: boolean;
  /** Sends a complete response. */
  send(status: number, fields: HttpFields, body: string | Buffer): void;
  /** Sends part of a streaming JSON response. */
  write(bytes: Buffer): void;
  /** Ends a streaming response. */
  end(): void;
}

export const JSON_FIELDS: HttpFields = { 'content-type': 'application/json' };

export const answerJson = (reply: HttpReply, status: number, value: object): void =>
  reply.send(status, JSON_FIELDS, JSON.stringify(value));

export const answerText = (reply: HttpReply, status: number, text: string, type = 'text/plain'): void =>
  reply.send(status, { 'content-type': type }, text);
