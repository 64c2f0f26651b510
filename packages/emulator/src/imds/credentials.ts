import { randomBytes } from 'node:crypto';
import type { WallMs } from '@synkti/core/time';
import { trim } from '../trim.ts';
import { AwsError } from '../wire/error.ts';
import type { AccessKey, Principal } from '../wire/service.ts';

/** Access keys. Those of a user or of an external program remain valid for the whole run. */
export interface UserKeys {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
}

export interface RoleCredentials extends UserKeys {
  readonly sessionToken: string;
  readonly issuedMs: WallMs;
  readonly expiresMs: WallMs;
}

/** EC2 provides new credentials at least this long before the old ones expire. */
const ROTATE_BEFORE_MS = 5 * 60_000;
const MAX_KEYS = 50_000;

/** Issues and rotates the credentials of nodes and functions, and verifies them at the endpoint. */
export class CredentialIssuer {
  readonly #lifetimeMs: number;
  readonly #current = new Map<string, RoleCredentials>();
  readonly #keys = new Map<string, { credentials: RoleCredentials; principal: Principal }>();
  readonly #users = new Map<string, AccessKey>();

  /** Default lifetime: 6 h, as in EC2. */
  constructor(lifetimeMs = 6 * 3_600_000) {
    this.#lifetimeMs = lifetimeMs;
  }

  /** `holder` is the node or function. It gets the same credentials until their rotation. */
  issue(holder: string, principal: Principal, now: WallMs): RoleCredentials {
    const known = this.#current.get(holder);
    const rotateBefore = Math.min(ROTATE_BEFORE_MS, this.#lifetimeMs / 2);
    if (known !== undefined && now < known.expiresMs - rotateBefore) return known;
    const credentials = this.issueNew(principal, now, this.#lifetimeMs);
    this.#current.set(holder, credentials);
    return credentials;
  }

  /** Returns other credentials for each call, as STS does. */
  issueNew(principal: Principal, now: WallMs, lifetimeMs: number): RoleCredentials {
    const credentials: RoleCredentials = {
      ...this.#newKeys('ASIA'),
      sessionToken: randomBytes(120).toString('base64'),
      issuedMs: now,
      expiresMs: (now + lifetimeMs) as WallMs,
    };
    this.#keys.set(credentials.accessKeyId, { credentials, principal });
    trim(this.#keys, MAX_KEYS);
    return credentials;
  }

  issueToUser(): UserKeys {
    const keys = this.#newKeys('AKIA');
    const { accessKeyId, secretAccessKey } = keys;
    this.#users.set(accessKeyId, { secretAccessKey, principal: { kind: 'user', accessKeyId } });
    return keys;
  }

  #newKeys(prefix: 'AKIA' | 'ASIA'): UserKeys {
    return {
      accessKeyId: `${prefix}${randomBytes(8).toString('hex').toUpperCase()}`,
      secretAccessKey: randomBytes(30).toString('base64'),
    };
  }

  /** Removes a terminated holder. As in AWS, its keys remain valid until they expire. */
  forget(holder: string): void {
    this.#current.delete(holder);
  }

  /** Null for a key from elsewhere. @throws AwsError for a key that expired or lacks its session token. */
  keyOf(accessKeyId: string, sessionToken: string | null, now: WallMs): AccessKey | null {
    const known = this.#keys.get(accessKeyId);
    if (known === undefined) return this.#users.get(accessKeyId) ?? null;
    const { credentials, principal } = known;
    if (sessionToken !== credentials.sessionToken) {
      throw new AwsError('InvalidClientTokenId', 'The security token included in the request is invalid', 403);
    }
    if (now >= credentials.expiresMs) {
      throw new AwsError('ExpiredToken', 'The security token included in the request is expired', 400);
    }
    return { secretAccessKey: credentials.secretAccessKey, principal };
  }
}
