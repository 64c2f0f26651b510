import { noExtraRequests } from '../../relay/attempts.ts';
import { ParserTime } from '../../relay/parser-time.ts';
import { type AnswerRequest, parseRequest } from '../../relay/request.ts';
import { type AnswerResult, AnswerSession, type EngineStream, type SharedLimits } from '../../relay/session.ts';
import type { JsonObject } from '../../text/json.ts';
import { monoMs } from '../../time.ts';

interface EngineTimes {
  readonly responseMs: number;
  readonly promptMs: number;
  readonly tokenMs: number;
}

interface SimulatedEngine {
  readonly streams: Set<EngineStream>;
  isRegistered: boolean;
  /** It holds all connections, but sends nothing. */
  isSilent: boolean;
  /** While it is silent, it still starts responses, as the API server of a hung vLLM does. */
  acceptsSilently?: boolean;
}

interface SimulatedAnswer {
  text: string;
  result: AnswerResult | null;
  silenceMs: number;
}

const LOOK_MS = 50;
/** All times are multiples of this. */
const STEP_MS = 5;

/** Answers through a relay, a load balancer, and engines, in virtual time. The tokens of each answer are 1, 2, 3, and so on. */
export class World {
  nowMs = monoMs(0);
  requests = 0;
  continuations = 0;
  readonly engines: readonly SimulatedEngine[];
  readonly answers: SimulatedAnswer[] = [];
  readonly #sessions = new Set<AnswerSession>();
  readonly #events = new Map<number, (() => void)[]>();
  readonly #times: EngineTimes;
  readonly #limits: SharedLimits;
  #turn = 0;

  constructor(engines: number, times: EngineTimes, silenceMs: number) {
    this.engines = Array.from({ length: engines }, () => ({
      streams: new Set<EngineStream>(),
      isRegistered: true,
      isSilent: false,
    }));
    this.#times = times;
    const sessions = this.#sessions;
    this.#limits = {
      silenceMs,
      usualResponseMs: times.responseMs,
      reasoningEnd: '</think>',
      extra: noExtraRequests(this.nowMs),
      parserTime: new ParserTime(),
      get answers() {
        return sessions.size;
      },
    };
  }

  in(ms: number, action: () => void): void {
    const atMs = this.nowMs + ms;
    const others = this.#events.get(atMs);
    if (others === undefined) this.#events.set(atMs, [action]);
    else others.push(action);
  }

  run(untilMs: number): void {
    for (; this.nowMs <= untilMs; this.nowMs = monoMs(this.nowMs + STEP_MS)) {
      for (const action of this.#events.get(this.nowMs) ?? []) action();
      this.#events.delete(this.nowMs);
      if (this.nowMs % LOOK_MS === 0) for (const session of this.#sessions) session.look(this.nowMs);
    }
  }

  /** The engine closes all its connections. */
  terminate(engine: SimulatedEngine): void {
    engine.isRegistered = false;
    engine.isSilent = true;
    for (const stream of [...engine.streams]) this.#failed.get(stream)?.();
  }

  readonly #failed = new Map<EngineStream, () => void>();

  start(tokens: number): void {
    const answer: SimulatedAnswer = { text: '', result: null, silenceMs: 0 };
    this.answers.push(answer);
    let latestMs: number | null = null;
    const session: AnswerSession = new AnswerSession(
      requestOf(tokens),
      {
        limits: this.#limits,
        send: (stream, _, body) => this.#send(session, stream, JSON.parse(body)),
        lookUp: (lookup) => {
          lookup.reply = null;
          this.in(STEP_MS, () => session.lookedUp(lookup, this.nowMs));
        },
        write: (events) => {
          const text = [...events.matchAll(/"content":" (\d+)"/g)].map(([, id]) => id).join(' ');
          if (text === '') return;
          answer.silenceMs = Math.max(answer.silenceMs, this.nowMs - (latestMs ?? this.nowMs));
          latestMs = this.nowMs;
          answer.text += ` ${text}`;
        },
        end: (result) => {
          answer.result = result;
          this.#sessions.delete(session);
        },
        continued: () => {
          this.continuations++;
        },
        silent: () => {},
      },
      this.nowMs,
    );
    this.#sessions.add(session);
    session.look(this.nowMs);
  }

  #send(session: AnswerSession, stream: EngineStream, body: JsonObject): void {
    this.requests++;
    const registered = this.engines.filter(({ isRegistered }) => isRegistered);
    const engine = registered[this.#turn++ % registered.length];
    if (engine === undefined) throw new Error('No engine is registered.');
    engine.streams.add(stream);
    const closed = (): void => {
      engine.streams.delete(stream);
      this.#failed.delete(stream);
    };
    stream.close = closed;
    this.#failed.set(stream, () => {
      closed();
      session.failed(stream, 'the stream ended early', true, this.nowMs);
    });
    const prompt = Array.isArray(body.prompt) ? body.prompt : [0];
    const last = Number(prompt.at(-1)) + Number(body.max_tokens);
    const { responseMs, promptMs, tokenMs } = this.#times;
    const next = (id: number): void => {
      if (!engine.streams.has(stream)) return;
      if (!engine.isSilent) {
        const text = Array.isArray(body.prompt) ? { text: ` ${id}` } : { delta: { content: ` ${id}` } };
        const end = id === last ? 'length' : null;
        const choice = { index: 0, ...text, token_ids: [id], prompt_token_ids: prompt, finish_reason: end };
        session.handleData(stream, JSON.stringify({ id: 'answer', choices: [choice] }), this.nowMs);
        if (end !== null) session.handleData(stream, '[DONE]', this.nowMs);
        id++;
      }
      this.in(tokenMs, () => next(id));
    };
    this.in(responseMs, () => {
      if ((engine.isSilent && !engine.acceptsSilently) || !engine.streams.has(stream)) return;
      session.accepted(stream, this.nowMs);
      this.in(promptMs, () => next(Number(prompt.at(-1)) + 1));
    });
  }
}

function requestOf(tokens: number): AnswerRequest {
  const read = parseRequest('chat', JSON.stringify({ messages: [], max_tokens: tokens, stream: true }));
  if (!read.ok) throw new Error(read.error);
  return read.value;
}
