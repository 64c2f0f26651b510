/** What a rehearsal shares with the local cluster. The cluster itself is a program: src/main.ts. */

export { findEngine } from '../src/docker.ts';
export { createEmptyPython, hasPython } from '../src/empty-python.ts';
