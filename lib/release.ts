/** The release that a cluster publishes: see core/releases.ts. A test compares it with package.json. */
export const RELEASE = '0.12.0';
