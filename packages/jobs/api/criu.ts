/** Makes and recognizes the bundle of CRIU, which `--suspend` needs. */

export { type BundleSource, isBundle, makeBundle } from '../src/criu/bundle.ts';
