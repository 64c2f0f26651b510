/** Writes the pages that list the cluster's IAM policies and its metrics. A test checks that they are up to date. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { metricsPage } from './tables/metrics.ts';
import { rolesPage } from './tables/roles.ts';

writeFileSync(join(import.meta.dirname, '../docs/roles.md'), rolesPage());
writeFileSync(join(import.meta.dirname, '../docs/metrics.md'), metricsPage());
