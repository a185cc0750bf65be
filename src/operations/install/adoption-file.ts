/** The file with which a bundle says that its server already has data (docs/adr/0082-adoption.md). It is JSON. */
export const ADOPTION_FILE = 'adoption.json';

/** The paths are those that the server saw, so they can be inside a container. */
export interface Adoption {
  readonly clusterId: string;
  /** The server's own directory, `server-<id>`. */
  readonly dataDirectory: string;
  /** The certificates and keys that stay on the machine: the path of each, by the name that the bundle's configuration uses. */
  readonly files: Readonly<Record<string, string>>;
  /** Set if the other servers connect without TLS until they are installed too. */
  readonly hasPlaintextPeers?: true;
}
