/** `synkti rehearse`: its flags, and the function that plays it. The emulator loads only when a run starts. */

export { FLAGS, type FlagName, type FlagRow, type Flags, firstGiven, HEADINGS, LIST, optionOf } from '../src/flags.ts';
export { rehearse } from '../src/rehearse.ts';
export type { TaskStory } from '../src/tasks/stories.ts';
