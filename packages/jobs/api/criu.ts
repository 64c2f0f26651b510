export { type BundleSource, isBundle, makeBundle } from '../src/criu/bundle.ts';
