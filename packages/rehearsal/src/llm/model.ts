/**
 * A language model without meaning for rehearsals and tests. Each token depends on all tokens before it. So a continuation
 * has the right text only if its engine got exactly the right token IDs. Some characters consist of several tokens.
 */
const WORDS =
  ' the, of, and, to, in, is, a, it, for, on, as, with, was, at, by, be, this, that, from, or, an, are, not, which, one, you, had, all, there, her, she, his, they, we, has, been, their, more, if, will, can, would, about, time, up, out, so, some, what, them'.split(
    ',',
  );
const CHARACTERS = ['é', '日', '🙂'].map((text) => Buffer.from(text));

/** Token IDs: the end of the answer, 256 bytes, the markers of reasoning, words, and the tokens for parsers. */
const END = 0;
const FIRST_BYTE = 1;
const THINK = 257;
const END_THINK = 258;
const FIRST_WORD = 259;

/** A parser for reasoning holds back its `<`, which can start a marker. */
const LESS_THAN = 400;
const CALL = 401;
const END_CALL = 402;
/** The prompt offers tools. */
const TOOLS = 403;

export const END_TEXT = '<end>';
export const END_THINK_TEXT = '</think>';
export const CALL_TEXT = '<call>';
export const END_CALL_TEXT = '</call>';
const SPECIAL_TEXTS: ReadonlyMap<number, string> = new Map([
  [THINK, '<think>'],
  [END_THINK, END_THINK_TEXT],
  [LESS_THAN, ' <'],
  [CALL, CALL_TEXT],
  [END_CALL, END_CALL_TEXT],
  [TOOLS, '<tools>'],
]);
const MARKER_IDS = new Map([...SPECIAL_TEXTS].map(([id, text]) => [text, id]));

const isByte = (id: number): boolean => id >= FIRST_BYTE && id < THINK;

const bytesOf = (id: number): Uint8Array => {
  if (isByte(id)) return Uint8Array.of(id - FIRST_BYTE);
  if (id === END) return new Uint8Array();
  return Buffer.from(SPECIAL_TEXTS.get(id) ?? WORDS[id - FIRST_WORD] ?? '?');
};

export const textOf = (ids: readonly number[]): string => Buffer.concat(ids.map(bytesOf)).toString('utf8');

const byteTokens = (text: string): number[] => [...Buffer.from(text)].map((byte) => byte + FIRST_BYTE);

export const tokensOf = (text: string): number[] =>
  text.split(/(<\/?(?:think|call)>)/).flatMap((part) => MARKER_IDS.get(part) ?? byteTokens(part));

/** Whether the answer to a prompt starts with reasoning. */
export const startsReasoning = (prompt: readonly number[]): boolean => prompt.at(-1) === THINK;

export const reasoningTokens = (answer: readonly number[]): number =>
  answer.includes(END_THINK) ? answer.indexOf(END_THINK) : answer.length;

/** Returns the tokens of a chat. The model starts to reason if the prompt requests it. */
export const chatTokens = (
  messages: readonly { role?: unknown; content?: unknown }[],
  thinks: boolean,
  hasTools = false,
): number[] => [
  ...(hasTools ? [TOOLS] : []),
  ...byteTokens(`${messages.map(({ role, content }) => `<${role}> ${JSON.stringify(content)}\n`).join('')}<assistant>`),
  ...(thinks ? [THINK] : []),
];

/** With tools, the model says two words and makes two calls. Null stands for any word. */
const CALL_STEPS = [null, null, CALL, null, null, null, END_CALL, CALL, null, END_CALL, END];

/** Generates the tokens after a prompt, always the same ones. */
export class Generator {
  readonly #canEnd: boolean;
  #hash = 2_166_136_261;
  /** Bytes of an incomplete character. */
  #open: number[] = [];
  /** Tokens since the reasoning started. Null: the model does not reason. */
  #thinking: number | null = null;
  /** Tokens since the reasoning or the prompt ended, if the prompt offers tools. */
  #withTools: number | null = null;

  constructor(prompt: readonly number[], canEnd: boolean) {
    this.#canEnd = canEnd;
    for (const id of prompt) this.#append(id);
  }

  get isComplete(): boolean {
    return this.#open.length === 0;
  }

  next(): number {
    const id = this.#choose();
    this.#append(id);
    return id;
  }

  static isEnd(id: number): boolean {
    return id === END;
  }

  #choose(): number {
    const character = CHARACTERS.find((one) => this.#open.length > 0 && this.#open.every((byte, i) => one[i] === byte));
    if (character !== undefined) return FIRST_BYTE + (character[this.#open.length] ?? 0);
    const choice = (this.#hash ^ (this.#hash >>> 15)) >>> 0;
    if (this.#thinking !== null && this.#thinking >= 12 + (choice % 8)) return END_THINK;
    if (this.#thinking !== null && choice % 4 === 0) return LESS_THAN;
    const step = this.#thinking === null && this.#withTools !== null ? CALL_STEPS[this.#withTools] : undefined;
    if (step !== undefined) return step ?? FIRST_WORD + (choice % WORDS.length);
    if (this.#canEnd && choice % 997 === 0) return END;
    if (choice % 7 === 0) return FIRST_BYTE + (CHARACTERS[choice % CHARACTERS.length]?.[0] ?? 0);
    return FIRST_WORD + (choice % WORDS.length);
  }

  #append(id: number): void {
    this.#hash = Math.imul(this.#hash ^ id, 16_777_619);
    // The prompt ends with the `>` of its last role.
    const isStart = id === TOOLS || id === END_THINK || id === FIRST_BYTE + '>'.charCodeAt(0);
    if (id === TOOLS || this.#withTools !== null) this.#withTools = isStart ? 0 : (this.#withTools ?? 0) + 1;
    if (id === THINK) this.#thinking = 0;
    else if (id === END_THINK) this.#thinking = null;
    else if (this.#thinking !== null) this.#thinking++;
    const byte = id - FIRST_BYTE;
    if (!isByte(id) || byte < 0x80) this.#open = [];
    else {
      this.#open.push(byte);
      if (CHARACTERS.some((one) => one.length === this.#open.length && one.every((b, i) => b === this.#open[i]))) {
        this.#open = [];
      }
    }
  }
}
