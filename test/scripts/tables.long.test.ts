/** If these tests fail, read the difference, and run `node scripts/tables.ts`. */
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { metricsPage } from '../../scripts/tables/metrics.ts';
import { rolesPage } from '../../scripts/tables/roles.ts';

const page = (name: string) => readFileSync(new URL(`../../docs/${name}.md`, import.meta.url), 'utf8');

it('lists each permission of each role', () => expect(page('roles')).toBe(rolesPage()));

it('lists each metric', () => expect(page('metrics')).toBe(metricsPage()));
