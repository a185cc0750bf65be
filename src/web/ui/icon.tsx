/** SVG paths on a 16 × 16 grid. */
const paths = {
  add: 'M8 3v10M3 8h10',
  back: 'M9.5 3.5 5 8l4.5 4.5',
  bad: 'M8 4.7v4M8 11.2v.1M8 1.7l6.6 11.8H1.4z',
  check: 'm3 8.5 3.2 3.2L13 4.8',
  clock: 'M8 4.5V8l2.3 1.6M14 8A6 6 0 1 1 2 8a6 6 0 0 1 12 0z',
  close: 'm4 4 8 8m0-8-8 8',
  copy: 'M5.5 5.5v-3h8v8h-3M2.5 5.5h8v8h-8z',
  dark: 'M13.5 9.6A5.8 5.8 0 0 1 6.4 2.5a5.8 5.8 0 1 0 7.1 7.1z',
  delete: 'M2.5 4.5h11M6 4.5v-2h4v2M4 4.5l.6 9h6.8l.6-9M6.8 7.2v3.6M9.2 7.2v3.6',
  down: 'm3.5 6 4.5 4.5L12.5 6',
  export: 'M8 2.5v7.5m-3-3 3 3 3-3M2.5 11v2.5h11V11',
  folder: 'M1.8 12.8V3.2h4.4l1.5 1.9h6.5v7.7z',
  import: 'M8 10V2.5m-3 3 3-3 3 3M2.5 11v2.5h11V11',
  info: 'M8 7.3v4M8 4.8v.1M14 8A6 6 0 1 1 2 8a6 6 0 0 1 12 0z',
  key: 'M7.5 8.5 13.5 2.5M11 5l2 2M8.2 10.8a3 3 0 1 1-6 0 3 3 0 0 1 6 0z',
  light:
    'M8 1.2v1.6M8 13.2v1.6M1.2 8h1.6M13.2 8h1.6M3.2 3.2l1.1 1.1M11.7 11.7l1.1 1.1M3.2 12.8l1.1-1.1M11.7 4.3l1.1-1.1M10.7 8a2.7 2.7 0 1 1-5.4 0 2.7 2.7 0 0 1 5.4 0z',
  lock: 'M3.5 7.2h9v6.3h-9zM5.3 7.2V5a2.7 2.7 0 0 1 5.4 0v2.2',
  more: 'M3.5 8v.1M8 8v.1M12.5 8v.1',
  next: 'M6.5 3.5 11 8l-4.5 4.5',
  pause: 'M5.3 3v10M10.7 3v10',
  play: 'M4.5 2.8v10.4L13 8z',
  restart: 'M13.3 8A5.3 5.3 0 1 1 11.5 4M13.3 1.8v3.4H9.9',
  search: 'M10.8 10.8 14 14M12 7a5 5 0 1 1-10 0 5 5 0 0 1 10 0z',
  server: 'M2 3h12v4H2zM2 9h12v4H2zM4.7 5v.1M4.7 11v.1',
  system: 'M1.8 2.8h12.4v8.4H1.8zM5.5 13.7h5',
  user: 'M10.7 5a2.7 2.7 0 1 1-5.4 0 2.7 2.7 0 0 1 5.4 0zM2.8 13.8a5.2 5.2 0 0 1 10.4 0',
} as const;

export type IconName = keyof typeof paths;

/** A decorative icon, hidden from screen readers. */
export function Icon({ name, size = 16 }: { readonly name: IconName; readonly size?: number }) {
  return (
    <svg
      width={size}
      height={size}
      viewBox="0 0 16 16"
      fill="none"
      stroke="currentColor"
      stroke-width="1.4"
      stroke-linecap="round"
      stroke-linejoin="round"
      aria-hidden="true"
    >
      <path d={paths[name]} />
    </svg>
  );
}
