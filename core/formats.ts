/**
 * The versions of the formats that programs write, and the rules for their changes.
 *
 * What any release has stored stays readable. Only the previous release also runs beside this one: see releases.ts.
 *
 * 1. Code knows only today's forms. When a form changes, its reader moves to stored/, which converts it in memory. Nothing
 *    rewrites a bucket, because stored bytes are identities: archives, workloads, and sweeps are hashed.
 * 2. Readers ignore fields that they do not know, and programs that write an object back keep them. So a new optional
 *    field needs nothing else. If the previous release needs the old form too, write both, and the old one in skew.ts.
 * 3. Change the default of a field freely. No default affects the revision of a spec: see spec/revision.ts.
 * 4. Gossip has a fixed layout, so its new fields have another place: see gossip/entries.ts.
 * 5. Increase a version only if the previous release must not read the data. It then reports that, and continues without it.
 * 6. A task that the previous release would run wrongly names what it needs in `requires`: see tasks/queue/nodes/features.ts.
 * 7. A stored task has its own programs, such as install.py. What they expect from a node is a stored format too.
 *
 * test/stored has a bucket of each release. test/formats has single objects, and runs the previous release's readers on ours.
 */
export const FORMAT = {
  /** SSM parameter: spec/parse.ts. */
  spec: 1,
  /** S3 `slots/<slot>.json`: aws/s3.ts. */
  slotRecord: 1,
  /** S3 `slots/size.json`: scaling/size.ts. */
  sizeRecord: 1,
  /** S3 `slots/release.json`: release/record.ts. */
  releaseRecord: 1,
  /** S3 `slots/turn.json`: launches/turn.ts. */
  turnRecord: 1,
  /** S3 `slots/stand-in.json`: fallback/stand-in.ts. */
  standInNote: 1,
  /** S3 `events/deployment`: fallback/deployment-watch.ts. */
  deploymentState: 1,
  /** S3 `slots/dashboard.json` and `slots/utilization.json`: utilization.ts. */
  dashboard: 1,
  /** S3 `slots/locks/<workload>.json`: node/replicas/singleton-lock.ts. */
  lockRecord: 1,
  /** The file `SYNKTI_NODES_FILE` on each node: node/peers/node-list.ts. */
  nodesFile: 1,
  /** S3 `launches/`: slots/launch.ts. */
  launchRecord: 1,
  /** S3 `incidents/`: drain/steps.ts. */
  incidentReport: 1,
  /** S3 `open/`: tasks/queue/task.ts. The next three are in arrays/arrays.ts, task.ts, and checkpoints/manifest.ts. */
  task: 1,
  array: 1,
  lease: 1,
  manifest: 1,
  /** The manifest of a checkpoint in chunks. Nodes write the one above only when they copy such a checkpoint. */
  chunkedManifest: 2,
  /** A task or an array that has the field `requires`. */
  taskWithFeatures: 2,
  /** S3 `blocked/`: tasks/gates/gate.ts. */
  gate: 1,
  /** S3 `blocked/_reserved/`: tasks/queue/store/reservation.ts. To a reader of gates, it is a gate without tasks. */
  reservation: 1,
  /** S3 `logs/progress/`: tasks/gates/progress.ts. */
  arrayProgress: 1,
  /** S3 `checkpoints/`: tasks/queue/checkpoints/checkpoint-details.ts. */
  checkpointDetails: 1,
  /** S3 `checkpoints/`, as one of the files: tasks/suspend/facts.ts. */
  imageFacts: 1,
  /** The facts of an image that has the field `pausedPids`. A node that ignored it would leave those processes stopped. */
  imageFactsWithPauses: 2,
  /** S3 `unsaved/`: tasks/queue/checkpoints/unsaved.ts. */
  unsavedReport: 1,
  /** S3 `logs/idle/` and `unsaved/`: tasks/queue/reports/idleness.ts. */
  idleness: 1,
  /** S3 `index/`: tasks/queue/store/journal-index.ts. */
  journalIndex: 1,
  /** S3 `logs/`: tasks/queue/reports/live-log.ts. */
  liveLog: 1,
  /** S3 `logs/`: tasks/queue/reports/curves.ts. */
  curves: 1,
  /** S3 `checkpoints/kept/`: tasks/queue/files/kept-files.ts. */
  keptFiles: 1,
  /** S3 `workdirs/`: tasks/queue/data/local-data.ts. */
  dataListing: 1,
  /** S3 `checkpoints/`: tasks/queue/data/data-versions.ts. */
  dataVersions: 1,
  /** S3 `logs/`, and a file in the folder of a setup: tasks/versions/pins.ts. */
  versions: 1,
  /** S3 `inspection/requests/`, which also decides the form of the answer: tasks/inspection/protocol.ts. */
  inspection: 1,
  /** Envelope of all messages between nodes: gossip/keyring.ts. Nodes with different versions cannot communicate. */
  gossip: 2,
} as const;
