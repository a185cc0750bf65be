/** The legend for the symbols on the stage. The shapes match those in paint.ts. */
export const Legend = () => (
  <ul class="legend" aria-label="Legend">
    <li>
      <svg width="8" height="16" aria-hidden="true">
        <circle cx="4" cy="8" r="2.5" class="is-quiet" />
      </svg>
      heartbeat
    </li>
    <li>
      <svg width="12" height="16" aria-hidden="true">
        <rect x="0" y="2" width="12" height="12" rx="2.5" class="is-entry" />
      </svg>
      log entries, in their leader’s colour
    </li>
    <li>
      <svg width="12" height="16" aria-hidden="true">
        <circle cx="6" cy="8" r="4" class="is-answer" />
      </svg>
      acknowledgement
    </li>
    <li>
      <svg width="16" height="16" aria-hidden="true">
        <circle cx="8" cy="8" r="7" class="is-vote" />
        <text x="8" y="11.5" text-anchor="middle">
          ?
        </text>
      </svg>
      vote
    </li>
    <li>
      <svg width="14" height="16" aria-hidden="true">
        <circle cx="7" cy="8" r="5.5" class="is-ring" />
      </svg>
      election timer
    </li>
  </ul>
);
