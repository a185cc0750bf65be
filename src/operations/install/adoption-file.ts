/** The file with which a bundle says that its server already has data (docs/adr/0082-adoption.md). It is JSON. */
import { orNull } from '../../base/or-null.ts';
import { invalid } from '../../common/errors.ts';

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

/** `what` names the bundle in the error. */
export function parseAdoption(text: string, what: string): Adoption {
  const adoption = Object(orNull(() => JSON.parse(text) as unknown)) as Adoption;
  const { clusterId, dataDirectory, hasPlaintextPeers } = adoption;
  const kept = Object.entries(Object(adoption.files) as Adoption['files']);
  const areTexts = [clusterId, dataDirectory, ...kept.map(([, path]) => path)].every(
    (each) => typeof each === 'string' && each !== '',
  );
  if (areTexts && kept.every(([name]) => /^[^./][^/]*$/.test(name)))
    return {
      clusterId,
      dataDirectory,
      files: Object.fromEntries(kept),
      ...(hasPlaintextPeers && { hasPlaintextPeers }),
    };
  throw invalid(`${ADOPTION_FILE} in ${what} is damaged: repeat kvraft adopt`);
}
