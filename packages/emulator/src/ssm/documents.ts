import { z } from 'zod';
import { parseJson } from '../json.ts';
import { AwsError } from '../wire/error.ts';

/** A shell script in a command document, with its parameters. */
export interface Document {
  readonly name: string;
  readonly type: string;
  /** As in the request. */
  readonly content: string;
  readonly version: number;
  readonly tags: Readonly<Record<string, string>>;
  readonly body: Body;
}

const step = z.object({
  name: z.string(),
  action: z.string(),
  inputs: z
    .object({
      runCommand: z.union([z.string(), z.array(z.string())]).optional(),
      timeoutSeconds: z.unknown().optional(),
    })
    .optional(),
});
const body = z.object({
  schemaVersion: z.string(),
  description: z.string().optional(),
  parameters: z.record(z.string(), z.object({ type: z.string(), default: z.unknown().optional() })).optional(),
  mainSteps: z.array(step).max(50).optional(),
});
type Body = z.infer<typeof body>;

const MAX_DOCUMENTS = 500;
const MAX_CONTENT = 65_536;

const notFound = (name: string): AwsError =>
  new AwsError('InvalidDocument', `Document with name ${name.slice(0, 128)} does not exist.`);

/** The only document of AWS that the emulator has. */
const RUN_SHELL_SCRIPT: Document = {
  name: 'AWS-RunShellScript',
  type: 'Command',
  content: '',
  version: 1,
  tags: {},
  body: {
    schemaVersion: '1.2',
    description: 'Run a shell script or specify the commands to run.',
    parameters: {
      commands: { type: 'StringList' },
      executionTimeout: { type: 'String', default: '3600' },
    },
    mainSteps: [
      {
        name: 'runShellScript',
        action: 'aws:runShellScript',
        inputs: { runCommand: ['{{ commands }}'], timeoutSeconds: '{{ executionTimeout }}' },
      },
    ],
  },
};

/** Command documents: those of the account, and one of AWS. */
export class Documents {
  readonly #documents = new Map<string, Document>([[RUN_SHELL_SCRIPT.name, RUN_SHELL_SCRIPT]]);

  /** @throws AwsError */
  create(name: string, type: string, content: string, tags: Readonly<Record<string, string>> = {}): Document {
    if (!/^[\w.-]{3,128}$/.test(name))
      throw new AwsError('InvalidDocument', `'${name.slice(0, 128)}' is not a valid document name`);
    if (this.#documents.has(name)) throw new AwsError('DocumentAlreadyExists', `Document ${name} already exists.`);
    if (this.#documents.size >= MAX_DOCUMENTS) throw new AwsError('DocumentLimitExceeded', 'Too many documents');
    if (type !== 'Command') {
      throw new AwsError('InvalidDocumentContent', `The emulator supports only documents of type Command, not ${type}`);
    }
    return this.#put(name, content, 1, tags);
  }

  /** @throws AwsError */
  update(name: string, content: string): Document {
    const { version, tags } = this.find(name);
    return this.#put(name, content, version + 1, tags);
  }

  delete(name: string): void {
    if (!this.#documents.delete(plain(name))) throw notFound(name);
  }

  /** Finds a document by name or ARN. @throws AwsError `InvalidDocument` */
  find(nameOrArn: string): Document {
    const document = this.get(nameOrArn);
    if (document === null) throw notFound(nameOrArn);
    return document;
  }

  get(nameOrArn: string): Document | null {
    return this.#documents.get(plain(nameOrArn)) ?? null;
  }

  /** Documents of the account. */
  list(): readonly Document[] {
    return [...this.#documents.values()].filter((one) => one !== RUN_SHELL_SCRIPT);
  }

  #put(name: string, content: string, version: number, tags: Document['tags']): Document {
    if (content.length > MAX_CONTENT) throw new AwsError('MaxDocumentSizeExceeded', 'The document is too large');
    const given = parseJson(content);
    if (given === undefined) {
      throw new AwsError('InvalidDocumentContent', 'The emulator supports only documents in JSON');
    }
    const checked = body.safeParse(given);
    if (!checked.success) {
      const issue = checked.error.issues[0];
      throw new AwsError('InvalidDocumentContent', `${issue?.path.join('.')}: ${issue?.message}`);
    }
    const document: Document = { name, type: 'Command', content, version, tags, body: checked.data };
    this.#documents.set(name, document);
    return document;
  }
}

const plain = (nameOrArn: string): string => nameOrArn.split('/').at(-1) ?? nameOrArn;

export interface FilledDocument {
  /** All shell steps as one script, which stops at the first failure. */
  readonly script: string;
  /** Null when the document has no timeout. */
  readonly timeoutMs: number | null;
}

/** Returns a document with its parameters filled in. @throws AwsError */
export function fillDocument(document: Document, given: Readonly<Record<string, readonly string[]>>): FilledDocument {
  const known = document.body.parameters ?? {};
  const unknown = Object.keys(given).find((name) => known[name] === undefined);
  if (unknown !== undefined) {
    throw new AwsError('InvalidParameters', `Document ${document.name} has no parameter ${unknown.slice(0, 100)}`);
  }
  const values = new Map<string, string>();
  for (const [name, { default: fallback }] of Object.entries(known)) {
    const value = given[name] ?? (fallback === undefined ? undefined : [fallback].flat().map(String));
    if (value === undefined) {
      throw new AwsError('InvalidParameters', `Document ${document.name} needs the parameter ${name}`);
    }
    values.set(name, value.join('\n'));
  }
  const fill = (text: string): string =>
    text.replaceAll(/\{\{\s*([\w.:]+)\s*\}\}/g, (whole, name: string) => values.get(name) ?? whole);
  const scripts = (document.body.mainSteps ?? []).map((one) => {
    if (one.action !== 'aws:runShellScript') {
      throw new AwsError('InvalidDocument', `The emulator does not support ${one.action} of step ${one.name}`);
    }
    return `(\n${[one.inputs?.runCommand ?? []].flat().map(fill).join('\n')}\n) || exit $?`;
  });
  const seconds = Number(fill(String(document.body.mainSteps?.[0]?.inputs?.timeoutSeconds ?? '')));
  return { script: `${scripts.join('\n')}\n`, timeoutMs: seconds > 0 ? seconds * 1_000 : null };
}
