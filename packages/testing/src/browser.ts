import { type Browser, chromium } from 'playwright-core';
import { BROWSER } from './programs.ts';

const FLAGS = [
  '--no-sandbox',
  '--disable-gpu',
  '--disable-quic',
  '--no-first-run',
  '--disable-background-networking',
  '--disable-component-update',
  '--disable-sync',
];

export function launchBrowser(): Promise<Browser> {
  if (BROWSER === null) throw new Error('There is no browser. Skip the test with describe.skipIf(BROWSER === null).');
  // The first start reads hundreds of files and is slow on a busy machine.
  return chromium.launch({ executablePath: BROWSER, args: FLAGS, timeout: 120_000 });
}
