export { findEngine } from '../src/docker.ts';
export { createEmptyPython, hasPython } from '../src/empty-python.ts';
