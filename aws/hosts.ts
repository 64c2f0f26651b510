/** The domains of the partitions that do not use amazonaws.com, by the prefix of their Regions. */
const DOMAINS: readonly (readonly [regionPrefix: string, domain: string])[] = [
  ['cn-', 'amazonaws.com.cn'],
  ['eusc-', 'amazonaws.eu'],
  ['us-iso-', 'c2s.ic.gov'],
  ['us-isob-', 'sc2s.sgov.gov'],
  ['us-isof-', 'csp.hci.ic.gov'],
  ['eu-isoe-', 'cloud.adc-e.uk'],
];

/** Returns the URL of a service in a Region, for calls without an SDK client. A test compares it with the SDK. */
export function serviceUrl(service: string, region: string): string {
  const domain = DOMAINS.find(([regionPrefix]) => region.startsWith(regionPrefix))?.[1] ?? 'amazonaws.com';
  return `https://${service}.${region}.${domain}`;
}
