/** Types for the non-code files that the bundler imports. */
declare module '*.css';
declare module '*.svg' {
  const address: string;
  export default address;
}
declare module '*.md' {
  const address: string;
  export default address;
}
