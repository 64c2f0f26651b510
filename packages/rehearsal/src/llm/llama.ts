/**
 * An engine with a real model: llama.cpp's server behind a translation of vLLM's streaming API. llama.cpp streams token IDs
 * only from its own API, and omits those of incomplete characters.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { createServer, type Server, type ServerResponse } from 'node:http';
import { createInterface } from 'node:readline';
import { messageOf } from '@synkti/core/text/error-message';
import { createParser } from 'eventsource-parser';

type Body = Readonly<Record<string, unknown>>;

/** A part of a streamed answer of llama.cpp. */
interface Part {
  readonly content: string;
  readonly tokens: readonly number[];
  /** Number of tokens so far. */
  readonly tokens_predicted: number;
  /** True for the last part. */
  readonly stop: boolean;
  readonly stop_type?: string;
  readonly stopping_word?: string;
}

interface Props {
  readonly eos_token: string;
  readonly default_generation_settings: { readonly n_ctx: number };
}

export class LlamaEngine {
  readonly server: Server;
  /** Returns the number of tokens after which a new answer breaks. Tests use it to inject faults. */
  breakAfter: (request: Body) => number = () => Number.POSITIVE_INFINITY;
  /** The address of llama.cpp's own API. */
  readonly url: string;
  /** The text of the token that ends an answer. */
  readonly #end: string;
  readonly #contextLength: number;
  readonly #child: ChildProcess;
  #inFlight = 0;

  private constructor(url: string, { eos_token, default_generation_settings }: Props, child: ChildProcess) {
    this.url = url;
    this.#end = eos_token;
    this.#contextLength = default_generation_settings.n_ctx;
    this.#child = child;
    this.server = createServer({ keepAliveTimeout: 75_000, noDelay: true }, (request, response) => {
      let text = '';
      request.setEncoding('utf8');
      request.on('data', (part: string) => {
        text += part;
      });
      request.once('end', () => {
        this.#serve(request.url ?? '/', text, response).catch((error) => {
          const problem = { error: { message: messageOf(error) } };
          if (response.headersSent) response.end(`data: ${JSON.stringify(problem)}\n\n`);
          else send(response, 500, problem);
        });
      });
    });
  }

  /** @throws if the program does not start, for example because the model is invalid */
  static async start(program: string, model: string): Promise<LlamaEngine> {
    const args = ['-m', model, '--host', '127.0.0.1', '--port', '0', '--threads', '1', '--no-webui'];
    const child = spawn(program, args, { stdio: ['ignore', 'pipe', 'pipe'] });
    let latestLine = '';
    const url = await new Promise<string>((resolve, reject) => {
      child.once('error', reject);
      child.once('exit', (code, signal) =>
        reject(new Error(`${program} exited with ${code ?? signal}: ${latestLine}`)),
      );
      for (const output of [child.stdout, child.stderr]) {
        createInterface(output).on('line', (line) => {
          latestLine = line;
          const found = /listening on (http:\S+)/.exec(line)?.[1];
          if (found !== undefined) resolve(found);
        });
      }
    });
    const engine = new LlamaEngine(url, (await (await fetch(`${url}/props`)).json()) as Props, child);
    child.once('exit', () => {
      if (engine.server.listening) engine.server.emit('error', new Error(`${program} exited: ${latestLine}`));
    });
    return engine;
  }

  /** Completes the answers in progress. */
  async stop(): Promise<void> {
    await new Promise<void>((resolve) => {
      this.server.close(() => resolve());
      this.server.closeIdleConnections();
    });
    const exited = new Promise((resolve) => this.#child.once('exit', resolve));
    this.#child.kill();
    await exited;
  }

  async #serve(path: string, text: string, response: ServerResponse): Promise<void> {
    if (path === '/health') return send(response, (await fetch(`${this.url}/health`)).status, {});
    if (path === '/in-flight') return send(response, 200, { inFlight: this.#inFlight });
    if (path === '/v1/models') {
      return send(response, 200, { data: [{ id: 'llama', max_model_len: this.#contextLength }] });
    }
    const body: Body = JSON.parse(text);
    if (path === '/detokenize') return send(response, 200, { prompt: (await this.#ask(path, body)).content });
    const isChat = path === '/v1/chat/completions';
    if (!isChat && path !== '/v1/completions') return send(response, 404, { error: { message: 'Not found.' } });
    this.#inFlight++;
    response.once('close', () => this.#inFlight--);
    await this.#answer(isChat, body, response);
  }

  async #answer(isChat: boolean, body: Body, response: ServerResponse): Promise<void> {
    const breakAfter = this.breakAfter(body);
    const prompt = isChat ? (await this.#ask('/apply-template', body)).prompt : body.prompt;
    const promptIds = typeof prompt === 'string' ? await this.#tokensOf(prompt) : (prompt as number[]);
    const { max_completion_tokens, max_tokens, repetition_penalty, return_token_ids, stream_interval, stop, ...more } =
      body;
    const stops = [stop ?? []].flat().map(String);
    // llama.cpp cannot include a stop string, so this class finds it.
    const includesStop = body.include_stop_str_in_output === true;
    const settings = {
      ...more,
      // Some versions of llama.cpp ignore a single string.
      stop: includesStop ? [] : stops,
      n_predict: max_completion_tokens ?? max_tokens ?? (isChat ? -1 : 16),
      // As in vLLM, the penalty applies to all tokens before.
      repeat_penalty: repetition_penalty,
      repeat_last_n: -1,
    };
    const perChunk = Number(stream_interval ?? 1);
    response.writeHead(200, { 'content-type': 'text/event-stream; charset=utf-8' });
    const head = { id: randomUUID(), object: isChat ? 'chat.completion.chunk' : 'text_completion' };
    const write = (choices: readonly Body[], rest: Body = {}): void =>
      void response.write(`data: ${JSON.stringify({ ...head, model: body.model, choices, ...rest })}\n\n`);
    const first = return_token_ids === true ? { prompt_token_ids: promptIds } : {};
    if (isChat) write([{ index: 0, delta: { role: 'assistant', content: '' } }], first);
    else write([{ index: 0, text: '', ...first }]);
    let sent = 0;
    let text = '';
    let chunk = { text: '', ids: [] as number[] };
    const flush = (end: Body): void => {
      const ids = return_token_ids === true ? { token_ids: chunk.ids } : {};
      write([{ index: 0, ...(isChat ? { delta: { content: chunk.text } } : { text: chunk.text }), ...ids, ...end }]);
      chunk = { text: '', ids: [] };
    };
    for await (const part of this.#parts({ ...settings, prompt: promptIds }, response)) {
      const isEnd = part.stop_type === 'eos';
      const omits = part.tokens_predicted - sent > part.tokens.length && (isEnd || part.content !== '');
      const ids =
        omits && return_token_ids === true ? await this.#tokensOf(isEnd ? this.#end : part.content) : part.tokens;
      text += part.content;
      const found = includesStop ? stops.find((one) => text.includes(one)) : undefined;
      const surplus = found === undefined ? 0 : text.length - text.indexOf(found) - found.length;
      for (const [index, id] of ids.entries()) {
        if (sent === breakAfter) return void response.end();
        chunk.ids.push(id);
        // The text of a character arrives with its last token.
        if (index === ids.length - 1) chunk.text += part.content.slice(0, part.content.length - surplus);
        sent++;
        if (sent % perChunk === 0 && found === undefined) flush({ finish_reason: null });
      }
      if (!part.stop && found === undefined) continue;
      const reason = part.stop_type === 'limit' ? 'length' : 'stop';
      flush({ finish_reason: reason, stop_reason: found ?? (part.stopping_word || null) });
      const [before, after] = [promptIds.length, part.tokens_predicted];
      write([], { usage: { prompt_tokens: before, completion_tokens: after, total_tokens: before + after } });
      return void response.end('data: [DONE]\n\n');
    }
  }

  /** Streams an answer of llama.cpp until the client disconnects. */
  async *#parts(settings: Body, client: ServerResponse): AsyncGenerator<Part> {
    const aborted = new AbortController();
    client.once('close', () => aborted.abort());
    const answer = await this.#post('/completion', { ...settings, stream: true, return_tokens: true }, aborted.signal);
    const parts: Part[] = [];
    const parser = createParser({
      onEvent: ({ data }) => {
        const part = JSON.parse(data);
        if (part.error !== undefined) throw new Error(part.error.message);
        parts.push(part);
      },
    });
    const decoder = new TextDecoder();
    for await (const bytes of answer.body ?? []) {
      parser.feed(decoder.decode(bytes, { stream: true }));
      yield* parts.splice(0);
    }
  }

  async #tokensOf(content: string): Promise<number[]> {
    const { tokens } = await this.#ask('/tokenize', { content, add_special: false, parse_special: true });
    return tokens as number[];
  }

  async #ask(path: string, body: Body): Promise<Body> {
    return (await (await this.#post(path, body)).json()) as Body;
  }

  async #post(path: string, body: Body, signal: AbortSignal | null = null): Promise<Response> {
    const answer = await fetch(this.url + path, { method: 'POST', body: JSON.stringify(body), signal });
    if (!answer.ok) throw new Error(`llama.cpp responded with ${answer.status}: ${await answer.text()}`);
    return answer;
  }
}

function send(response: ServerResponse, status: number, value: unknown): void {
  response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(value));
}
