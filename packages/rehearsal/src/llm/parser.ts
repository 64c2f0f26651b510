/** Divides the text of an answer into reasoning, content, and tool calls while it arrives, as the parsers of vLLM do. */
import { randomUUID } from 'node:crypto';
import type { JsonObject } from '@synkti/core/text/json';
import { CALL_TEXT, END_CALL_TEXT, END_THINK_TEXT } from './model.ts';

const NEXT_MARKERS = { reasoning: END_THINK_TEXT, content: CALL_TEXT, call: END_CALL_TEXT };

export class Parser {
  calls = 0;
  #phase: keyof typeof NEXT_MARKERS;
  #held = '';

  constructor(isReasoning: boolean) {
    this.#phase = isReasoning ? 'reasoning' : 'content';
  }

  /** Returns the delta. It lacks the text that can be the start of a marker. */
  add(text: string, isLast: boolean): JsonObject {
    const texts = { reasoning: '', content: '' };
    const calls: JsonObject[] = [];
    const addArguments = (part: string): number => calls.push({ index: this.calls - 1, function: { arguments: part } });
    const write = (part: string): void => {
      if (this.#phase !== 'call') texts[this.#phase] += part;
      else if (part !== '') addArguments(part);
    };
    let rest = this.#held + text;
    for (let marker = NEXT_MARKERS[this.#phase]; rest.includes(marker); marker = NEXT_MARKERS[this.#phase]) {
      write(rest.slice(0, rest.indexOf(marker)));
      rest = rest.slice(rest.indexOf(marker) + marker.length);
      if (this.#phase === 'call') addArguments('"}');
      this.#phase = this.#phase === 'content' ? 'call' : 'content';
      if (this.#phase !== 'call') continue;
      const call = { name: 'note', arguments: '{"text":"' };
      calls.push({ id: randomUUID(), type: 'function', index: this.calls++, function: call });
    }
    const start = rest.lastIndexOf('<');
    const isHeld = !isLast && start >= 0 && NEXT_MARKERS[this.#phase].startsWith(rest.slice(start));
    this.#held = isHeld ? rest.slice(start) : '';
    write(rest.slice(0, rest.length - this.#held.length));
    const fields = Object.entries({ ...texts, tool_calls: calls });
    return Object.fromEntries(fields.filter(([, value]) => value.length > 0));
  }
}
