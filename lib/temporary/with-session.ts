/** Gives a function of the library a session with AWS, and turns its errors into those that programs expect. */

import { openSession, type Session } from '@synkti/client';
import { messageOf } from '@synkti/core/text/error-message';
import { UserError } from '@synkti/core/text/user-error';
import { TemporaryClusterError } from './error.ts';
import type { AwsOptions } from './options-aws.ts';

/** @throws TemporaryClusterError */
export async function withSession<T>(options: AwsOptions, use: (session: Session) => Promise<T>): Promise<T> {
  try {
    const session = await openSession(options, process.env, { byProgram: true });
    try {
      return await use(session);
    } catch (error) {
      throw error instanceof TemporaryClusterError ? error : session.explain(error);
    } finally {
      session.close();
    }
  } catch (error) {
    throw asLibraryError(error);
  }
}

export const asLibraryError = (error: unknown): TemporaryClusterError =>
  error instanceof TemporaryClusterError
    ? error
    : new TemporaryClusterError(error instanceof UserError ? 'OPTION' : 'AWS', messageOf(error), error);
