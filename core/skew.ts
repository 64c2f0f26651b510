/**
 * Only the previous release runs beside this one: in an upgrade, after a rollback, and on a colleague's machine. This file has
 * all that we write only for that release. Each entry of `SKEW` names the last release that needs it, and a test fails once that
 * is no longer the previous one. Then delete the entry with its code. core/stored/ keeps reading what it has written.
 */

/** The last release that needs each of the other exports of this file, such as `manifestText: '0.10.0'`. */
export const SKEW: Readonly<Record<string, string>> = {};
