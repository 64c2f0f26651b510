/** How the models of vLLM's parsers write reasoning and calls. A text between « and » is one token. */
type Call = (city: string, index: number) => string;

const CITIES = ['São Paulo', 'Oslo END no'];
const calls = (call: Call, before = '', between = '', after = ''): string =>
  before + CITIES.map(call).join(between) + after;
const inTag = (name: string, text: string): string => `«<${name}>»${text}«</${name}>»`;

const args = (city: string): string => `{"days": 12, "city": "${city}"}`;
const json = (city: string): string => `{"name": "weather", "arguments": ${args(city)}}`;
const jsonList = calls(json, '[', ', ', ']');
const python: Call = (city) => `weather(days=12, city="${city}")`;
const pythonList = calls(python, '[', ', ', ']');
const hermes = (tag: string): string => calls((city) => inTag(tag, `\n${json(city)}\n`), '', '\n');
const qwen = (tag: string): string =>
  calls((city) => inTag(tag, `\n<function=weather>\n<parameter=city>\n${city}\n</parameter>\n</function>\n`), '', '\n');
const keyed = (space = '', separator = ''): string =>
  calls((city) =>
    inTag(
      `${space}tool_call`,
      `weather${separator}${inTag(`${space}arg_key`, 'city')}${inTag(`${space}arg_value`, city)}`,
    ),
  );
const invoke = (city: string, space = '', type = ''): string =>
  `<${space}invoke name="weather">\n<${space}parameter name="city"${type}>${city}</${space}parameter>\n</${space}invoke>\n`;
const dsml = (name: string, space = '«｜DSML｜»'): string =>
  calls((city) => invoke(city, space, ' string="true"'), `<${space}${name}>\n`, '', `</${space}${name}>`);
const deepseek = (call: Call, gap = '▁'): string =>
  calls(
    (city, i) => `«<｜tool▁call▁begin｜>»${call(city, i)}«<｜tool▁call▁end｜>»`,
    '«<｜tool▁calls▁begin｜>»',
    '',
    '«<｜tool▁calls▁end｜>»',
  ).replaceAll('▁', gap);
const kimi = (name: string, text: string, more = ''): string =>
  `«<|open|>»${name}${more}«<|sep|>»${text}«<|close|>»${name}«<|sep|>»`;
const plamo = (name: string, text: string): string =>
  `«<|plamo:begin_»${name}«:plamo|>»${text}«<|plamo:end_»${name}«:plamo|>»`;
const cohere = (name: string, text: string): string => `«<|START_${name}|>»${text}«<|END_${name}|>»`;
const inkling = (kind: string, text: string): string =>
  `«<|message_model|>»«<|content_${kind}|>»${text}«<|end_message|>»`;
const MUSE_NEXT = '«<|eom|>»«<|start|>»assistant';
const HARMONY_THOUGHT = '<|channel|>analysis<|message|>I need a map.<|end|><|start|>assistant<|channel|>';

/** A key has the names of all parsers with this format. */
const byName = (formats: Record<string, string>): Record<string, string> =>
  Object.fromEntries(Object.entries(formats).flatMap(([names, text]) => names.split(' ').map((name) => [name, text])));

/** An answer with calls for each value of `--tool-call-parser`. Some formats allow only one call. */
export const CALLS = byName({
  apertus: calls((city) => `{"weather": ${args(city)}}`, '«<|tools_prefix|>»[', ', ', ']«<|tools_suffix|>»'),
  'cohere_command3 cohere_command4':
    cohere('THINKING', 'I look.') +
    cohere(
      'ACTION',
      calls(
        (city, i) => `{"tool_call_id": "${i}", "tool_name": "weather", "parameters": ${args(city)}}`,
        '[',
        ', ',
        ']',
      ),
    ),
  deepseek_v3: deepseek((city) => `function«<｜tool▁sep｜>»weather\n\`\`\`json\n${args(city)}\n\`\`\``),
  deepseek_v31: deepseek((city) => `weather«<｜tool▁sep｜>»${args(city)}`),
  deepseek_v32: dsml('function_calls'),
  deepseek_v4: dsml('tool_calls'),
  deepseek_v41: dsml('calls', '«｜DSML｜» '),
  dots: calls((city) => inTag('dots_function_call', invoke(city))),
  'ernie45 granite4 hermes qwen3_json': hermes('tool_call'),
  functiongemma: calls(
    (city) => `«<start_function_call>»call:weather{city:«<escape>»${city}«<escape>»}«<end_function_call>»`,
  ),
  gemma4: calls((city) => `«<|tool_call>»call:weather{days:12,city:«<|"|>»${city}«<|"|>»}«<tool_call|>»`),
  gigachat3: `I look.«<|function_call|>»${json('Oslo END no')}`,
  'glm45 glm47 ling3 poolside_v1': keyed(),
  granite: `«<|tool_call|>»${jsonList}`,
  'granite-20b-fc': calls((city) => `<function_call> ${json(city)}`, '', '\n'),
  'hunyuan_a13b jamba': inTag('tool_calls', jsonList),
  hy_v3: inTag('tool_calls', keyed('', '«<tool_sep>»')),
  hy_v4: inTag('tool_calls', keyed()),
  inkling: calls((city) => inkling('invoke_tool_json', json(city).replace('arguments', 'args'))),
  internlm: `I look.«<|action_start|>»«<|plugin|>»${json('Oslo END no')}«<|action_end|>»`,
  k2_horizon: inTag('ifm|tool_calls', keyed('ifm|')),
  kimi_k2: calls(
    (city, i) =>
      `«<|tool_call_begin|>»functions.weather:${i}«<|tool_call_argument_begin|>»${args(city)}«<|tool_call_end|>»`,
    '«<|tool_calls_section_begin|>»',
    '',
    '«<|tool_calls_section_end|>»',
  ),
  kimi_k3:
    kimi('response', 'I look.') +
    kimi(
      'tools',
      calls((city, i) =>
        kimi('call', kimi('argument', city, ' key="city" type="string"'), ` tool="weather" index="${i + 1}"`),
      ),
    ),
  lfm2: `«<|tool_call_start|>»${pythonList}«<|tool_call_end|>»`,
  llama3_json: calls(json, '', '; ').replaceAll('arguments', 'parameters'),
  llama4_json: calls(json, '«<|python_tag|>»', '; '),
  'llama4_pythonic pythonic': pythonList,
  longcat: hermes('longcat_tool_call'),
  'mimo qwen3_coder qwen3_xml step3p5': qwen('tool_call'),
  minicpm5: calls((city) => `<function name="weather"><param name="city">${city}</param></function>`),
  minimax_m2: inTag(
    'minimax:tool_call',
    calls((city) => invoke(city)),
  ),
  minimax_m3: calls(
    (city) => `~<invoke name="weather">~<city>${city}~</city>~</invoke>\n`,
    '~<tool_call>\n',
    '',
    '~</tool_call>',
  ).replaceAll('~', '«]<]minimax[>[»'),
  mistral: calls((city) => `[TOOL_CALLS]weather[ARGS]${args(city)}`),
  muse_glimmer: calls(
    (city) => ` to=weather«<|message|>»<atem:function_calls>\n${invoke(city, 'atem:')}</atem:function_calls>`,
    '',
    MUSE_NEXT,
  ),
  olmo3: inTag('function_calls', calls(python, '', '\n')),
  openai: `${HARMONY_THOUGHT}commentary to=functions.weather <|constrain|>json<|message|>${args('Oslo END no')}<|call|>`,
  phi4_mini_json: `functools${jsonList}`,
  plamo3: plamo(
    'tool_requests',
    calls((city) =>
      plamo(
        'tool_request',
        plamo('tool_name', 'weather') +
          plamo('tool_arguments', `«<|plamo:constrain|>»json«<|plamo:msg|>»${args(city)}`),
      ),
    ),
  ),
  seed_oss: qwen('seed:tool_call'),
  step3: deepseek((city) => `function«<｜tool▁sep｜>»${invoke(city, 'steptml:')}`, '_'),
  xlam: jsonList,
});

const [THOUGHT, TEXT] = ['I need a map, and then I know the way.', 'It is 日本 in the rain, and so on. END Not this.'];

/** An answer with reasoning for each value of `--reasoning-parser`. */
export const THOUGHTS = byName({
  'deepseek_r1 deepseek_v3 deepseek_v4 deepseek_v41 ernie45 glm45 glm47 granite_thinking_parser holo2 hy_v3 hy_v4':
    inTag('think', THOUGHT) + TEXT,
  'kimi_k2 ling3 mimo minicpmv nemotron_v3 olmo3 poolside_v1 qwen3 step3p5': inTag('think', THOUGHT) + TEXT,
  'minimax_m2 minimax_m2_append_think step3': `${THOUGHT}</think>${TEXT}`,
  'cohere_command3 cohere_command4': cohere('THINKING', THOUGHT) + cohere('RESPONSE', TEXT),
  gemma4: `«<|channel>»thought\n${THOUGHT}«<channel|>»${TEXT}`,
  granite: `Here is my thought process: ${THOUGHT} Here is my response: ${TEXT}`,
  hunyuan_a13b: `<think>\n${THOUGHT}\n</think>\n<answer>\n${TEXT}\n</answer>`,
  inkling: inkling('thinking', THOUGHT) + inkling('text', TEXT),
  k2_horizon: inTag('ifm|think', THOUGHT) + TEXT,
  kimi_k3: kimi('think', THOUGHT) + kimi('response', TEXT),
  minimax_m3: inTag('mm:think', THOUGHT) + TEXT,
  mistral: `[THINK]${THOUGHT}[/THINK]${TEXT}`,
  muse_glimmer: ` to=self«<|message|>»${THOUGHT}${MUSE_NEXT} to=user«<|message|>»${TEXT}`,
  openai_gptoss: `${HARMONY_THOUGHT}final<|message|>${TEXT}`,
  plamo3: plamo('think', THOUGHT) + TEXT,
  seed_oss: inTag('seed:think', THOUGHT) + TEXT,
});

/** Some parsers require tokens that the answers do not contain. */
export const MARKERS = [
  ...new Set(
    [CALLS, THOUGHTS]
      .flatMap(Object.values)
      .join()
      .match(/(?<=«)[^»]+/g),
  ),
  ...['<assistant>', '<response>', '</response>', '<|CHATBOT_TOKEN|>'],
];
