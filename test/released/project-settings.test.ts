/** A synkti.toml that worked with a release means the same to this version. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { fieldsOfProject } from './project-settings.ts';

it.each(readdirSync(import.meta.dirname).filter((name) => /^project-\d/.test(name)))(
  'the settings of %s give the fields that its release has read',
  (name) => {
    const folder = join(import.meta.dirname, name);
    expect(fieldsOfProject(folder)).toEqual(JSON.parse(readFileSync(join(folder, 'fields.json'), 'utf8')));
  },
);
