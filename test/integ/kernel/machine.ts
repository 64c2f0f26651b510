/**
 * A node as a virtual machine in QEMU, under software emulation. Its only cable leads into the network namespace of this
 * process, which has no other device. There, two addresses lead to the emulator: its endpoint, and the node's metadata
 * service at the address that EC2 uses.
 */
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, mkdirSync, readFileSync, truncateSync, writeFileSync } from 'node:fs';
import { createServer, request } from 'node:http';
import { join } from 'node:path';
import { isOnlyLoopback } from '@synkti/core/loopback';
import { POWER_OFF_EXIT_CODE } from '@synkti/core/node/port';
import { MIB } from '@synkti/core/units';
import type { BootingNode, BootPlan } from '@synkti/emulator';
import { IMDS_PORT } from '@synkti/emulator/test/internals';

export const MEMORY_MIB = 1_024;
const HOST = '10.0.2.1';
const METADATA = '169.254.169.254';
const ENDPOINT = `http://${HOST}:4566`;

/** The first commands of a node. Like EC2, it has a route to the address of ECS. It has no default route. */
const START = `
ip link set eth0 up
ip address add 10.0.2.15/24 dev eth0
ip route add 169.254.0.0/16 dev eth0
install /boot-data/node /usr/local/bin/node
# Debian's AWS CLI is too old for AWS_ENDPOINT_URL.
printf '#!/bin/sh\\nexec /usr/bin/aws --endpoint-url ${ENDPOINT} "$@"\\n' > /usr/local/bin/aws
chmod 755 /usr/local/bin/aws
mkdir /etc/systemd/system/synkti.service.d
printf '[Service]\\nEnvironment=AWS_ENDPOINT_URL=${ENDPOINT}\\nStandardOutput=journal+console\\n' \\
  > /etc/systemd/system/synkti.service.d/emulator.conf
exec /boot-data/user-data
`;

const KERNEL_OPTIONS = [
  'root=/dev/vda rw console=ttyS0 net.ifnames=0 panic=-1 systemd.mask=serial-getty@ttyS0.service',
  // These only make the emulation faster.
  'quiet mitigations=off cryptomgr.notests',
];

const ip = (command: string): unknown => execFileSync('ip', command.split(' '));

/** @throws Error if this process is not in a network of its own */
export function layCable(): void {
  if (!isOnlyLoopback(readFileSync('/proc/self/net/dev', 'utf8'))) throw new Error('This network has a way out.');
  ip('link set lo up');
  ip('tuntap add node mode tap');
  for (const address of [`${HOST}/24`, `${METADATA}/32`]) ip(`address add ${address} dev node`);
  ip('link set node up');
}

/** @param keepsHost is true for signed requests. The emulator's metadata service responds only to its own address. */
async function forward(from: string, to: string, keepsHost: boolean): Promise<void> {
  const server = createServer((incoming, outgoing) => {
    const headers = keepsHost ? incoming.headers : { ...incoming.headers, host: new URL(to).host };
    const forwarded = request(
      to,
      { method: incoming.method, path: incoming.url, headers, agent: false },
      (response) => {
        const { connection: _, ...kept } = response.headers;
        response.pipe(outgoing.writeHead(response.statusCode ?? 502, kept));
      },
    );
    incoming.pipe(forwarded).on('error', () => outgoing.destroy());
  });
  const { hostname, port } = new URL(from);
  await once(server.listen(port === '' ? 80 : Number(port), hostname), 'listening');
  server.unref();
}

/**
 * Prepares the disks and the addresses of the only node. A second call fails, because the addresses are in use.
 *
 * @param image the folder that image.sh has filled
 */
export async function planMachine(image: string, node: BootingNode, privateIp: string): Promise<BootPlan> {
  await forward(ENDPOINT, node.endpoint, true);
  await forward(`http://${METADATA}`, `http://${privateIp}:${IMDS_PORT}`, false);
  const folder = join(node.runDir, node.instanceId);
  const [files, filesDisk, stateDisk] = [join(folder, 'boot'), join(folder, 'boot.ext4'), join(folder, 'state.xfs')];
  mkdirSync(files, { recursive: true });
  writeFileSync(join(files, 'start'), START);
  writeFileSync(join(files, 'user-data'), Buffer.from(node.userData ?? '', 'base64'), { mode: 0o755 });
  copyFileSync(process.execPath, join(files, 'node'));
  execFileSync('mkfs.ext4', ['-q', '-d', files, filesDisk, '256M']);
  writeFileSync(stateDisk, '');
  truncateSync(stateDisk, 8_192 * MIB);
  const disks = [join(image, 'root'), stateDisk, filesDisk];
  const options = [
    ...['-accel', 'tcg', '-cpu', 'Westmere', '-smp', '1', '-m', String(MEMORY_MIB), '-nodefaults', '-no-reboot'],
    ...['-display', 'none', '-serial', 'stdio', '-device', 'virtio-rng-pci'],
    ...['-kernel', join(image, 'kernel'), '-initrd', join(image, 'initrd')],
    ...['-append', KERNEL_OPTIONS.join(' ')],
    ...disks.flatMap((file) => ['-drive', `file=${file},format=raw,if=virtio,snapshot=on`]),
    ...['-nic', 'tap,ifname=node,script=no,downscript=no,model=virtio-net-pci'],
  ];
  // QEMU exits when the node powers off.
  return {
    command: ['/bin/sh', '-c', `qemu-system-x86_64 "$@"; exit ${POWER_OFF_EXIT_CODE}`, 'qemu', ...options],
    environment: {},
  };
}
