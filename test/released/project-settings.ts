/**
 * Reads a project's synkti.toml as `synkti run` does. To add a release, write its keys into `project-VERSION/synkti.toml`.
 * Then copy this file into a checkout of the release, and store the output of this command as `fields.json` in that folder:
 * `node test/released/project-settings.ts FOLDER`
 */
import { applyDefaults } from '@synkti/jobs/run';
import { lineOfFlags } from '@synkti/jobs/submit';

/** Returns the fields that the project gives to its tasks, and the notes about its settings. */
export function fieldsOfProject(folder: string): { readonly fields: object; readonly notes: readonly string[] } {
  const start = process.cwd();
  const notes: string[] = [];
  process.chdir(folder);
  try {
    return { fields: lineOfFlags(applyDefaults({}, (note) => notes.push(note)).flags, true), notes };
  } finally {
    process.chdir(start);
  }
}

if (process.argv[1] === import.meta.filename) {
  process.stdout.write(`${JSON.stringify(fieldsOfProject(process.argv[2] ?? '.'), null, 2)}\n`);
}
