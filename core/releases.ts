/** Which releases can run beside each other. Only the previous one does, so an upgrade must not skip a release. */

/** A cluster that publishes no release counts as this one. It could upgrade any cluster before it. */
export const UNPUBLISHED_RELEASE = '0.10.0';

/** The releases through which an upgrade to this one leads, oldest first. Each release adds the one before it. */
export const UPGRADE_STEPS: readonly string[] = [UNPUBLISHED_RELEASE, '0.11.0'];

/** Returns a key by which a candidate such as 1.0.0-rc.1 sorts before its release. */
const sortKey = (release: string): string => (release.includes('-') ? release : `${release}z`);

export const isLaterRelease = (release: string, than: string): boolean =>
  sortKey(release).localeCompare(sortKey(than), 'en', { numeric: true }) > 0;

/**
 * Returns the sentences that refuse a deployment or a submission, or null if the cluster is recent enough for them.
 * @param own the release of the app or the command
 */
export function whyTooOld(cluster: string, deployed: string, own: string, steps = UPGRADE_STEPS): string | null {
  const skipped = steps.filter((step) => isLaterRelease(step, deployed) && isLaterRelease(own, step));
  if (skipped.length === 0) return null;
  return `The cluster "${cluster}" runs Synkti ${deployed}, which is too old for ${own}. Install these releases in turn, and deploy the cluster with each: ${[...skipped, own].join(', ')}.`;
}
