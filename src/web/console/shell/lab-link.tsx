import type { ComponentChildren } from 'preact';

/** The lab scenes that the console links to, by their names in lab URLs. */
export const scenes = {
  write: 'write',
  noLeader: 'cut-off',
} as const;

interface LabLinkProps {
  /** If absent, the link opens the list of scenes. */
  readonly scene?: keyof typeof scenes;
  readonly children: ComponentChildren;
}

/** A link to the lab, which the same server serves. Opens in a new tab. */
export const LabLink = ({ scene, children }: LabLinkProps) => (
  <a href={scene === undefined ? 'lab' : `lab#scene=${scenes[scene]}`} target="_blank">
    {children}
  </a>
);
