/**
 * An inference engine with the API of vLLM, for rehearsals and tests. It generates one token of every answer per step, as
 * engines with continuous batching do.
 *
 *     POST /v1/chat/completions, /v1/completions     answers, also as streams with token IDs
 *     GET /v1/models, POST /tokenize, /detokenize    as in vLLM
 *     POST /v1/chat/completions/render, /derender    what the relay needs of vLLM's `--enable-scale-out`
 *     GET /health, /in-flight                        for the agent
 */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { Transcript } from '@synkti/core/relay/transcript';
import { chatTokens, END_TEXT, Generator, reasoningTokens, startsReasoning, textOf, tokensOf } from './model.ts';
import { Parser } from './parser.ts';

export const MODEL = 'rehearsal';

type Body = Readonly<Record<string, unknown>>;

export class LlmEngine {
  readonly server: Server;
  /** Requests for answers, newest last. */
  readonly requests: Body[] = [];
  readonly #answers = new Set<EngineAnswer>();
  readonly #tokensPerSecond: number;
  /** Called for each new answer. Tests use it to inject faults. */
  onAnswer: (answer: EngineAnswer) => void = () => {};
  /** Some engines do not support token IDs. */
  returnsIds = true;
  /** Without `--enable-scale-out`, vLLM refuses the endpoints of its parsers. */
  offersParsers = true;
  contextLength = 32_768;
  #isStepping = false;
  #isStopping = false;

  /** @param tokensPerSecond of each answer. Infinity: as many as possible */
  constructor(tokensPerSecond: number) {
    this.#tokensPerSecond = tokensPerSecond;
    this.server = createServer({ keepAliveTimeout: 75_000, noDelay: true }, (request, response) => {
      this.#serve(request, response).catch(() => response.destroy());
    });
  }

  get inFlight(): number {
    return this.#answers.size;
  }

  /** Completes the answers in progress and rejects new ones, as vLLM does with a shutdown timeout. */
  async stop(): Promise<void> {
    this.#isStopping = true;
    await new Promise<void>((resolve) => {
      this.server.close(() => resolve());
      this.server.closeIdleConnections();
    });
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const chunks: Buffer[] = [];
    for await (const chunk of request) chunks.push(chunk);
    const path = (request.url ?? '/').split('?')[0];
    if (path === '/health' || path === '/') return send(response, 200, {});
    if (path === '/in-flight') return send(response, 200, { inFlight: this.inFlight });
    if (path === '/v1/models') return send(response, 200, { data: [{ id: MODEL, max_model_len: this.contextLength }] });
    let body: Body;
    try {
      body = JSON.parse(Buffer.concat(chunks).toString('utf8'));
    } catch {
      return send(response, 400, { error: { message: 'Invalid JSON.' } });
    }
    if (path === '/detokenize') return send(response, 200, { prompt: textOf(body.tokens as number[]) });
    if (path === '/tokenize') {
      const tokens = tokensOf(String(body.prompt));
      return send(response, 200, { tokens, token_strs: tokens.map((id) => textOf([id])) });
    }
    if (Array.isArray(body.prompt_token_ids) && body.prompt_token_ids.length > this.contextLength) {
      return send(response, 400, { error: { message: `The tokens exceed max_model_len (${this.contextLength}).` } });
    }
    if (path?.endsWith('render') && !this.offersParsers)
      return send(response, 403, { error: { message: 'Disabled.' } });
    if (path === '/v1/chat/completions/render') return send(response, 200, render(body));
    if (path === '/v1/chat/completions/derender')
      return send(response, 200, body.stream === true ? derender(body) : derenderWhole(body));
    const isChat = path === '/v1/chat/completions';
    if (!isChat && path !== '/v1/completions') return send(response, 404, { error: { message: 'Not found.' } });
    if (this.#isStopping) return send(response, 500, { error: { message: 'The engine is stopping.' } });
    const prompt = isChat ? body.messages : body.prompt;
    if (!Array.isArray(prompt) && typeof prompt !== 'string') {
      return send(response, 400, { error: { message: 'The request has no prompt.' } });
    }
    const promptIds = isChat ? promptOf(body) : typeof prompt === 'string' ? tokensOf(prompt) : prompt;
    const room = this.contextLength - promptIds.length;
    const limit = Number(body.max_completion_tokens ?? body.max_tokens ?? (isChat ? room : 16));
    if (limit > room || room < 1) {
      const message = `This model's maximum context length is ${this.contextLength} tokens.`;
      return send(response, 400, { error: { message } });
    }
    this.requests.push(body);
    const options = { ...body, max_tokens: limit, ...(this.returnsIds ? {} : { return_token_ids: false }) };
    const answer = new EngineAnswer(isChat, promptIds, options, response);
    this.#answers.add(answer);
    response.once('close', () => this.#answers.delete(answer));
    this.onAnswer(answer);
    this.#step();
  }

  /** Generates the next token of all answers. */
  #step(): void {
    if (this.#isStepping) return;
    this.#isStepping = true;
    const again = (): void => {
      this.#isStepping = false;
      for (const answer of this.#answers) if (answer.step()) this.#answers.delete(answer);
      if (this.#answers.size > 0) this.#step();
      else if (this.#isStopping) this.server.closeIdleConnections();
    };
    if (this.#tokensPerSecond === Number.POSITIVE_INFINITY) setImmediate(again);
    else setTimeout(again, 1_000 / this.#tokensPerSecond);
  }
}

const send = (response: ServerResponse, status: number, value: unknown): void => {
  const body = JSON.stringify(value);
  const headers = { 'content-type': 'application/json', 'content-length': Buffer.byteLength(body) };
  response.writeHead(status, headers).end(body);
};

const hasTools = ({ tools }: Body): boolean => Array.isArray(tools) && tools.length > 0;
const thinks = (body: Body): boolean => (body.chat_template_kwargs as Body | undefined)?.enable_thinking === true;
const promptOf = (body: Body): number[] => chatTokens(body.messages as Body[], thinks(body), hasTools(body));

/** The engine has parsers only for requests that need them. A grammar enforces a strict tool. */
const render = (body: Body): Body => ({
  sampling_params: JSON.stringify(body.tools ?? []).includes('"strict":true') ? { structured_outputs: {} } : {},
  reasoning_parser_kwargs: thinks(body) ? {} : null,
});

/** Like vLLM, it keeps no state, and gives the end token a text. */
function derender({ prompt_token_ids: prompt, stream_state: state, generate_chunk: chunk }: Body): Body {
  const { token_ids: ids, finish_reason: reason } = ((chunk as Body).choices as Body[])[0] ?? {};
  const earlier = (state ?? []) as number[];
  const all = [...earlier, ...(ids as number[])];
  const [before = '', after = ''] = [earlier, all].map((part) => textOf(part).replace(/\uFFFD+$/, ''));
  const parser = new Parser(startsReasoning(prompt as number[]));
  parser.add(before, false);
  const delta = parser.add(
    after.slice(before.length) + (Generator.isEnd(all.at(-1) ?? -1) ? END_TEXT : ''),
    reason !== null,
  );
  return { chunk: { choices: [{ index: 0, delta }] }, stream_state: all };
}

function derenderWhole({ generate_response: generated }: Body): Body {
  const { prompt_token_ids: prompt, choices } = generated as Body;
  const text = textOf((choices as Body[])[0]?.token_ids as number[]);
  // A delta can have several parts of one call, but a message has each call once.
  const whole = new Transcript();
  whole.add(new Parser(startsReasoning(prompt as number[])).add(text, true));
  const calls = [...whole.calls.values()].map(({ id, ...call }) => ({ id, type: 'function', function: call }));
  const message = { reasoning: whole.reasoning, content: whole.content, tool_calls: calls };
  return { choices: [{ index: 0, message }] };
}

/** An answer of one engine. */
class EngineAnswer {
  readonly response: ServerResponse;
  readonly ids: number[] = [];
  /** Called before each token. Returns true to skip the token. */
  beforeToken: (count: number) => boolean = () => false;
  readonly #isChat: boolean;
  readonly #body: Body;
  readonly #prompt: readonly number[];
  readonly #generator: Generator;
  readonly #head: Body;
  readonly #maxTokens: number;
  readonly #stops: readonly string[];
  readonly #perChunk: number;
  readonly #parser: Parser | null;
  #text = '';
  /** Tokens without text. If the prompt ends within a character, real engines also send the text of the prompt. */
  #idsWithoutText: number[];
  #sentText = 0;
  #sentIds = 0;

  constructor(isChat: boolean, prompt: readonly number[], body: Body, response: ServerResponse) {
    const { max_tokens, stop } = body;
    this.#parser = isChat && (thinks(body) || hasTools(body)) ? new Parser(thinks(body)) : null;
    this.#prompt = prompt;
    this.#generator = new Generator(this.#prompt, body.ignore_eos !== true);
    this.#idsWithoutText = this.#generator.isComplete ? [] : [...this.#prompt];
    this.#maxTokens = Number(max_tokens);
    this.#stops = [stop].flat().filter((one) => typeof one === 'string') as string[];
    this.#perChunk = Number(body.stream_interval ?? 1);
    this.#isChat = isChat;
    this.#body = body;
    this.response = response;
    const object = isChat ? 'chat.completion' : 'text_completion';
    const created = Math.floor(Date.now() / 1_000);
    this.#head = { id: `answer-${created}-${this.#prompt.length}`, object, created, model: body.model ?? MODEL };
    if (body.stream !== true) return;
    response.writeHead(200, { 'content-type': 'text/event-stream; charset=utf-8' });
    response.flushHeaders();
    if (isChat) this.#send({ delta: { role: 'assistant', content: '' } }, null);
  }

  /** Generates a token. Returns true at the end of the answer. */
  step(): boolean {
    if (this.response.destroyed) return true;
    if (this.beforeToken(this.ids.length)) return false;
    const id = this.#generator.next();
    this.ids.push(id);
    this.#idsWithoutText.push(id);
    if (this.#generator.isComplete) this.#text += textOf(this.#idsWithoutText.splice(0));
    // Parsers keep special tokens, and this option keeps the last token.
    if (Generator.isEnd(id) && this.#parser !== null && this.#body.include_stop_str_in_output) this.#text += END_TEXT;
    const stop = this.#stops.find((one) => this.#text.includes(one)) ?? null;
    const isLong = this.ids.length >= this.#maxTokens;
    const reason = stop !== null || Generator.isEnd(id) ? 'stop' : isLong ? 'length' : null;
    if (stop !== null) {
      const at = this.#text.indexOf(stop);
      this.#text = this.#text.slice(0, this.#body.include_stop_str_in_output === true ? at + stop.length : at);
    }
    if (this.#body.stream !== true) {
      if (reason !== null) this.#whole(reason, stop);
    } else if (reason !== null || this.ids.length % this.#perChunk === 0) this.#stream(reason, stop);
    return reason !== null;
  }

  #stream(reason: string | null, stop: string | null): void {
    // Text that can belong to a stop string waits, but its token IDs do not.
    const holds = reason === null && this.#body.include_stop_str_in_output !== true;
    const held = holds ? Math.max(0, ...this.#stops.map((one) => one.length - 1)) : 0;
    const text = this.#text.slice(this.#sentText, Math.max(this.#sentText, this.#text.length - held));
    this.#sentText += text.length;
    const delta = this.#delta(text, reason !== null);
    if (this.#isChat && reason === null && Object.keys(delta).length === 0 && !this.#body.return_token_ids) return;
    this.#send(this.#isChat ? { delta } : { text }, this.#endOf(reason), stop);
    if (reason === null) return;
    const options = this.#body.stream_options as Body | undefined;
    const usage = options?.include_usage === true ? [{ ...this.#head, choices: [], usage: this.#usage() }] : [];
    this.response.end(`${usage.map((chunk) => `data: ${JSON.stringify(chunk)}\n\n`).join('')}data: [DONE]\n\n`);
  }

  #delta(text: string, isLast: boolean): Body {
    return this.#parser?.add(text, isLast) ?? (text === '' ? {} : { content: text });
  }

  #send(text: Body, reason: string | null, stop: string | null = null): void {
    const isFirst = this.#sentIds === 0 && (!this.#isChat || this.ids.length === 0);
    const withIds = this.#body.return_token_ids === true;
    const promptIds = withIds && isFirst ? { prompt_token_ids: this.#prompt } : {};
    const ids = withIds ? { token_ids: this.ids.slice(this.#sentIds) } : {};
    this.#sentIds = this.ids.length;
    const end = reason === null ? { finish_reason: null } : { finish_reason: reason, stop_reason: stop };
    const choice = { index: 0, ...text, logprobs: null, ...end, ...ids, ...(this.#isChat ? {} : promptIds) };
    const object = this.#isChat ? 'chat.completion.chunk' : 'text_completion';
    const chunk = { ...this.#head, object, choices: [choice], ...(this.#isChat ? promptIds : {}) };
    this.response.write(`data: ${JSON.stringify(chunk)}\n\n`);
  }

  #whole(reason: string, stop: string | null): void {
    const delta = this.#isChat ? { message: { role: 'assistant', content: '', ...this.#delta(this.#text, true) } } : {};
    const text = this.#isChat ? delta : { text: this.#text };
    const choices = [{ index: 0, ...text, logprobs: null, finish_reason: this.#endOf(reason), stop_reason: stop }];
    send(this.response, 200, { ...this.#head, choices, usage: this.#usage() });
  }

  #endOf(reason: string | null): string | null {
    return reason === 'stop' && this.#parser?.calls ? 'tool_calls' : reason;
  }

  #usage(): Body {
    const [prompt, completion] = [this.#prompt.length, this.ids.length];
    const usage = { prompt_tokens: prompt, completion_tokens: completion, total_tokens: prompt + completion };
    if (!this.#isChat || !thinks(this.#body)) return usage;
    return { ...usage, completion_tokens_details: { reasoning_tokens: reasoningTokens(this.ids) } };
  }
}
