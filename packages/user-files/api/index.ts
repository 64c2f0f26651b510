/** Parses the content of users' files: text encodings, variables, and recorded load. The caller reads the file. */

export { decodeText, type ExactPart, NO_PART, NUMBERS, UNLESS_COMMENT } from '../src/decode.ts';
export { dailyLoad, type Load, loadFrom, spikeLoad } from '../src/load.ts';
export { parseVariables, withoutComment } from '../src/variables.ts';
