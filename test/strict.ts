/** Makes a broken invariant fail the test or the fault schedule that broke it. */
import { throwOnBrokenInvariants } from '@synkti/core/invariant';

throwOnBrokenInvariants();
