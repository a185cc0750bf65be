import type { ComponentChildren } from 'preact';

/** Scenes of the lab that explain what this page shows, by their names in its addresses. */
export const scenes = {
  write: 'write',
  noLeader: 'cut-off',
} as const;

interface LabLinkProps {
  /** Absent: all of them. */
  readonly scene?: keyof typeof scenes;
  readonly children: ComponentChildren;
}

/** Leads to simulated servers, which the server at hand serves, too. What the reader looks at here stays open. */
export const LabLink = ({ scene, children }: LabLinkProps) => (
  <a href={scene === undefined ? 'lab' : `lab#scene=${scenes[scene]}`} target="_blank">
    {children}
  </a>
);
