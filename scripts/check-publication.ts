/** The first step of the release workflow. It fails while the package has placeholders. */
import { readFileSync } from 'node:fs';
import { publicationProblems } from './publication.ts';

const read = (name: string): string => readFileSync(new URL(`../${name}`, import.meta.url), 'utf8');
const problems = publicationProblems({
  packageJson: read('package.json'),
  security: read('SECURITY.md'),
  repository: `${process.env.GITHUB_SERVER_URL}/${process.env.GITHUB_REPOSITORY}`,
});
if (problems.length > 0) {
  process.stderr.write(`${problems.join('\n')}\nSee "Before the first publication" in MAINTAINING.md.\n`);
  process.exitCode = 1;
}
