/** The connection to the local cluster, and what that cluster takes from this machine. Start with `connectLocal`. */

export { WAIT_OR_STOP } from '../src/local/busy.ts';
export { connectLocal, type LocalOptions } from '../src/local/connect.ts';
export { type LocalDisk, measureDisk } from '../src/local/disk.ts';
export { LocalClusterEnded } from '../src/local/ended.ts';
export { visibleGpus } from '../src/local/gpus.ts';
export { type LocalNode, localNode, pathWith } from '../src/local/machine.ts';
export { textOf } from '../src/local/pip-settings.ts';
export {
  type Greeting,
  type Interpreter,
  LOCAL_BUCKET,
  LOCAL_CLUSTER,
  LOCAL_REGION,
  type LocalFiles,
  localFiles,
  type NodeSetup,
  type RunningCluster,
  SETUP_VARIABLE,
  STOP_IF_IDLE,
} from '../src/local/place.ts';
export { callersPython } from '../src/local/python.ts';
export { PROXY, readSettings, type UserSettings, userVariables } from '../src/local/settings.ts';
export { indexPlaces, indexSettings, isUrl } from '../src/local/uv-settings.ts';
