/** Checks for requests to servers on this machine. A web page in the browser of a developer must not reach them. */

/** True for `127.0.0.1`, `localhost`, and `[::1]`. The name must not contain a port. */
export const isLoopbackName = (name: string): boolean => /^(?:localhost|\[::1\]|127(?:\.\d{1,3}){3})$/i.test(name);

/** True if a URL such as `http://127.0.0.1:4566` points to this machine, as in a rehearsal. */
export const isLoopback = (url: string): boolean => isLoopbackName(new URL(url).hostname);

/** The Host header without its port. */
export const hostName = (host: string): string => host.replace(/:\d{1,5}$/, '').toLowerCase();

type Headers = Readonly<Record<string, unknown>>;

/**
 * Browsers report which site caused a request.
 * @param allowed values of Sec-Fetch-Site, such as `same-origin`
 */
export const isFromOtherSite = (headers: Headers, allowed: readonly string[]): boolean =>
  headers['sec-fetch-site'] !== undefined && !allowed.includes(String(headers['sec-fetch-site']));

/** Browsers send one of two headers with each request from a script or a form. Programs send neither. */
export const isFromBrowser = (headers: Headers): boolean =>
  headers.origin !== undefined || isFromOtherSite(headers, []);

/** Returns true if /proc/net/dev lists no network device except the loopback device. */
export const isOnlyLoopback = (devices: string): boolean =>
  [...devices.matchAll(/^\s*([^\s:|]+):/gm)].every(([, name]) => name === 'lo');

/** This is the only loopback address that every system has. */
export const LOCALHOST = '127.0.0.1';

/**
 * Emulated nodes that share 127.0.0.1 reach their peers through these ports of the emulator, which differ for each node.
 * Each datagram, and each connection that a node opens, starts with the private IP address of the peer.
 */
export interface Tunnel {
  readonly udp: number;
  readonly tcp: number;
}

export const PEER_BYTES = 4;
export const encodePeer = (address: string): Uint8Array => Uint8Array.from(address.split('.'), Number);
export const decodePeer = (data: Uint8Array): string => data.subarray(0, PEER_BYTES).join('.');
