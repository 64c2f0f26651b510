/** Finds what the owner has yet to fill in before the first publication. MAINTAINING.md lists the steps. */

export interface Publication {
  readonly packageJson: string;
  readonly security: string;
  /** The address of the repository in which the workflow runs. */
  readonly repository: string;
}

export function publicationProblems({ packageJson, security, repository }: Publication): string[] {
  const { url } = JSON.parse(packageJson).repository as { readonly url: string };
  return [
    // npm's provenance needs this too, but would refuse only after the checks of a release have run for an hour.
    url.replace(/^git\+|\.git$/g, '') !== repository &&
      `package.json has ${url} as its repository, and not ${repository}.`,
    packageJson.includes('example.invalid') && 'package.json still has the placeholder example.invalid.',
    security.includes('<!-- PLACEHOLDER') && 'SECURITY.md still has a placeholder for the security contact.',
  ].filter((problem) => problem !== false);
}
