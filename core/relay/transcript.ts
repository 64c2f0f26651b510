/** The text and the tool calls of an answer, as a client assembles them from the deltas of a stream. */
import { isObject, type JsonObject, jsonIn } from '../text/json.ts';
import { textOf } from './chunks.ts';

interface Call {
  id: string;
  name: string;
  arguments: string;
}

export class Transcript {
  reasoning = '';
  /** Engines have two names for this field. */
  reasoningField = 'reasoning';
  content = '';
  /** The calls by their index. */
  readonly calls = new Map<unknown, Call>();

  /** Reads the message of a response without a stream. */
  static ofMessage(message: unknown): Transcript {
    const transcript = new Transcript();
    if (!isObject(message)) return transcript;
    const calls = Array.isArray(message.tool_calls) ? message.tool_calls : [];
    transcript.add({ ...message, tool_calls: calls.map((call, index) => ({ ...call, index })) });
    return transcript;
  }

  /** The number of calls before the first one that is missing, or whose arguments are no JSON. */
  get finishedCalls(): number {
    const isFinished = (call = NO_CALL): boolean => call.name !== '' && jsonIn(call.arguments) !== undefined;
    let count = 0;
    while (isFinished(this.calls.get(count))) count++;
    return count;
  }

  /**
   * Whether a parser's stream has lost nothing that it finds in the whole answer. Values are not compared, because some
   * parsers convert them differently in the two cases.
   * @param isCutOff the last call may be unfinished
   */
  hasCallsOf(whole: Transcript, isCutOff: boolean): boolean {
    const hasArguments = (call = NO_CALL): boolean => /[^\s{}]/.test(call.arguments);
    return (
      this.finishedCalls >= Math.min(whole.finishedCalls, whole.calls.size - Number(isCutOff)) &&
      [...whole.calls].every(([index, call]) => !hasArguments(call) || hasArguments(this.calls.get(index)))
    );
  }

  /** Adopts the other's texts where they differ only in white space at their ends, which a parser strips without a stream. */
  spacedLike(other: Transcript): this {
    for (const field of ['reasoning', 'content'] as const) {
      if (this[field].trim() === other[field].trim()) this[field] = other[field];
    }
    return this;
  }

  add(delta: JsonObject): void {
    const field = typeof delta.reasoning === 'string' ? 'reasoning' : 'reasoning_content';
    const reasoning = textOf(delta[field]);
    if (reasoning !== '') this.reasoningField = field;
    this.reasoning += reasoning;
    this.content += textOf(delta.content);
    if (!Array.isArray(delta.tool_calls)) return;
    for (const { index, id, function: part } of delta.tool_calls.filter(isObject)) {
      const call = this.calls.get(index) ?? { ...NO_CALL };
      this.calls.set(index, call);
      call.id ||= textOf(id);
      if (!isObject(part)) continue;
      call.name += textOf(part.name);
      call.arguments += textOf(part.arguments);
    }
  }

  /**
   * Returns the deltas that add what only another transcript of the same answer has. A known call keeps its ID. Returns
   * null if the two contradict each other.
   * @param isWhole the other transcript is complete, so it must have all that this one has
   */
  missingFrom(other: Transcript, isWhole: boolean): JsonObject[] | null {
    let agrees = true;
    const rest = (own: string, others: string): string => {
      // Some tokenizers add or drop a space at the start of a text.
      const [start, all] = own.trim() === '' ? [own, others] : [own.trimStart(), others.trimStart()];
      agrees &&= all.startsWith(start) || (!isWhole && start.startsWith(all));
      return all.slice(start.length);
    };
    const [reasoning, content] = [rest(this.reasoning, other.reasoning), rest(this.content, other.content)];
    const deltas: JsonObject[] = [];
    if (reasoning !== '') deltas.push({ [other.reasoningField]: reasoning });
    if (content !== '') deltas.push({ content });
    for (const index of new Set([...this.calls.keys(), ...other.calls.keys()])) {
      const [own, call] = [this.calls.get(index) ?? NO_CALL, other.calls.get(index) ?? NO_CALL];
      const [name, added] = [rest(own.name, call.name), rest(own.arguments, call.arguments)];
      const isNew = own.id === '' && call.id !== '';
      if (!isNew && name === '' && added === '') continue;
      const part = { ...(name === '' ? {} : { name }), arguments: added };
      deltas.push({ tool_calls: [{ ...(isNew ? { id: call.id, type: 'function' } : {}), index, function: part }] });
    }
    return agrees ? deltas : null;
  }
}

const NO_CALL: Readonly<Call> = { id: '', name: '', arguments: '' };
