/** The functions of each release that the tests compare. */
export { decodeExchange, decodeMessages, encodeExchange, encodeMessages } from '@synkti/core/gossip/codec';
export { createNode, nextDeadlineMs, stepNode } from '@synkti/core/node/node';
export { parseSize, sizeText } from '@synkti/core/scaling/size';
export { parseSpec } from '@synkti/core/spec/parse';
export { wantedRevision } from '@synkti/core/spec/revision';
export { parseLease, parseManifest, parseRecordLine, parseTaskSpec } from '@synkti/core/tasks/queue/parse';
export { taskFrom } from '@synkti/core/tasks/queue/submission';
export { parseNote, writeNote } from '@synkti/core/tasks/worker/drain/note';
export { createWorker, stepWorker } from '@synkti/core/tasks/worker/worker';
