/** Makes Node.js load our TypeScript faster in tests. It removes the types and keeps all positions. */
import module from 'node:module';
import { fileURLToPath } from 'node:url';

// Workers, child processes, and later runs share the files without their types. `npm ci` empties this folder.
module.enableCompileCache(fileURLToPath(new URL('../node_modules/.cache/synkti/', import.meta.url)));
// Vitest enables source maps. They slow down each `new Error()`, and the positions are right without them.
process.setSourceMapsEnabled = () => {};
module.setSourceMapsSupport = () => {};
