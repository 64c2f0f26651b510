/** Connects to an account, and finds and opens a cluster in it. Start with `openSession` and `openCluster`. */

export { isOnFreePlan } from '../src/account/free-plan.ts';
export { callJson, type JsonService } from '../src/account/json-call.ts';
export { profileOfCdk, readSettingFiles, regionOfCdk } from '../src/account/region.ts';
export {
  type Access,
  type Clients,
  type CodePrompt,
  openSession,
  refuseBesideLocal,
  type Session,
} from '../src/account/session.ts';
export { userClientOptions } from '../src/account/user-client.ts';
export { attributesParameterName, readAttributes } from '../src/cluster/attributes.ts';
export { changeSpec } from '../src/cluster/change-spec.ts';
export {
  type Cluster,
  type ClusterAccess,
  clusterNameIn,
  findCluster,
  listClusters,
  NoSuchCluster,
  openCluster,
  withSize,
} from '../src/cluster/open.ts';
export {
  deleteSecret,
  listSecrets,
  RECOVERY_DAYS,
  type SecretStore,
  setSecret,
  stateOf,
} from '../src/cluster/secrets.ts';
