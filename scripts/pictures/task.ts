/** The states of a task, as `synkti tasks` shows them. */
import { arrow, box, picture, text } from './svg.ts';

export const task = (): string =>
  picture('The life of a task', 880, 400, [
    text(66, 160, 'submit'),
    arrow('M20 170H119'),
    box([120, 135, 130, 70], 'gray', 'waiting', 'in the bucket'),
    text(330, 142, 'a node has room'),
    arrow('M250 150H409'),
    arrow('M410 185H251'),
    text(330, 204, 'interrupted, or failed'),
    text(330, 222, 'with retries left'),
    box([410, 135, 150, 70], 'blue', 'running', 'one execution'),
    box([385, 16, 200, 56], 'yellow', 'Checkpoint', 'in the bucket'),
    arrow('M455 135V73'),
    text(447, 108, 'saved as it runs, and at a notice', { anchor: 'end' }),
    arrow('M515 72V134'),
    text(523, 108, 'restored for the next execution', { anchor: 'start' }),
    text(635, 150, 'exit code 0'),
    arrow('M560 158H709'),
    box([710, 135, 150, 70], 'green', 'done', 'with its output'),
    arrow('M530 205V295H709'),
    text(620, 287, 'no retry or time left'),
    box([710, 270, 150, 50], 'red', 'failed'),
    arrow('M445 205V269'),
    arrow('M210 205V295H349'),
    text(280, 287, 'tasks cancel'),
    box([350, 270, 150, 50], 'plain', 'canceled'),
    arrow('M785 320V360H150V206'),
    arrow('M425 320V359'),
    text(470, 382, 'tasks retry continues from the last checkpoint'),
  ]);
