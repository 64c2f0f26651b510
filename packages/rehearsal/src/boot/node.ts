/**
 * Boots nodes with systemd and their unchanged user data. Each node is a container of a machine image, with a Docker engine
 * of its own. All nodes share the network of this process: see network.ts.
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { embeddedFile } from '@synkti/embedded';
import type { BootingNode, BootPlan } from '@synkti/emulator';
import { CredentialsRouter } from './credentials.ts';
import type { Docker, MachineImage } from './machine-image.ts';
import { HUB_MIRROR, ImageRegistry } from './registry.ts';

export interface BootSettings {
  readonly docker: Docker;
  readonly image: MachineImage;
  /** The container whose network the nodes join. */
  readonly network: string;
}

/** How long systemd may need to stop a node. */
export const BOOTED_SHUTDOWN_MS = 15_000;

/** Variables that the agent and the AWS CLI need to find the emulator. */
const VARIABLES = [
  'AWS_ENDPOINT_URL',
  'AWS_EC2_METADATA_SERVICE_ENDPOINT',
  'SYNKTI_BIND_ADDRESS',
  'SYNKTI_LOCAL_PORTS',
];

/**
 * Runs the container. SIGTERM powers it off. The network has no default route, but the node's firewall can redirect the
 * address of ECS for credentials only if a route exists.
 *
 * $0: the node's number, $1: its name
 */
const MACHINE = `
number=$0; name=$1; shift
trap 'docker kill --signal SIGRTMIN+4 "$name" > /dev/null' TERM
ip link add "node$number" type bridge && ip address add "172.30.$number.1/24" dev "node$number" && ip link set "node$number" up || exit 77
ip route replace 169.254.170.2 dev lo
docker run --name "$name" --label "synkti.owner=$SYNKTI_CONTAINER_OWNER" "$@" &
while kill -0 $! 2> /dev/null; do wait $!; done
exit 77
`;

const PRIVILEGES = [
  ...['--cap-add=ALL', '--cap-drop=SYS_RESOURCE', '--device-cgroup-rule=a *:* rwm', '--cgroupns=private'],
  ...['seccomp=unconfined', 'apparmor=unconfined', 'systempaths=unconfined'].map((one) => `--security-opt=${one}`),
];
const FOLDERS = [
  ...['--tmpfs=/run:exec', '--tmpfs=/run/lock', '--tmpfs=/tmp:exec,mode=1777'],
  ...['--volume=/var/lib/docker', '--volume=/var/lib/containerd', '--volume=/mnt'],
];

/** Creates `MachineOptions.plan` for one emulator. */
export function planOfBoot({ docker, image, network }: BootSettings): (node: BootingNode) => Promise<BootPlan> {
  let nodes = 0;
  let registry: ImageRegistry | undefined;
  const credentials = new CredentialsRouter();
  return async ({ instanceId, address, userData, runDir }) => {
    const script = Buffer.from(userData ?? '', 'base64');
    const registries = registriesIn(script.toString('utf8'));
    registry ??= new ImageRegistry(runDir, docker);
    for (const one of registries) await registry.listen(Number(/:(\d+)$/.exec(one)?.[1] ?? 80));
    await credentials.add(address, script.toString('utf8'));
    const folder = join(runDir, instanceId, 'boot');
    const state = join(runDir, instanceId, 'state');
    for (const path of [folder, state]) mkdirSync(path, { recursive: true });
    writeFileSync(join(folder, 'user-data'), script, { mode: 0o755 });
    const number = String(++nodes);
    const options = [
      ...['--rm', '--tty', `--network=container:${network}`],
      ...PRIVILEGES,
      ...FOLDERS,
      ...image.mounts,
      ...[`--volume=${folder}:/boot-data:ro`, `--volume=${state}:/var/lib/synkti`],
      ...['container=docker', ...VARIABLES, 'PROGRAMS', 'REGISTRIES', 'REGISTRY_HOSTS'].map((one) => `--env=${one}`),
    ];
    const hosts = registries.map((one) => one.replace(/:\d+$/, '')).filter((one) => /[a-z]/.test(one));
    const init = ['/bin/sh', '-c', embeddedFile('node-init.sh'), number, VARIABLES.join(' '), HUB_MIRROR];
    return {
      command: ['/bin/sh', '-c', MACHINE, number, instanceId, ...options, image.name, ...init],
      environment: {
        DOCKER_HOST: docker.host[1] ?? '',
        EMULATOR_CONTAINER: instanceId,
        PROGRAMS: image.programs.join(' '),
        REGISTRIES: registries.map((one) => JSON.stringify(one)).join(', '),
        REGISTRY_HOSTS: hosts.join(' '),
      },
    };
  };
}

/** The registries of the images that the user data pulls, as Docker reads their names. */
export function registriesIn(userData: string): string[] {
  const images = [...userData.matchAll(/\bdocker pull (?:--quiet )?'?([^\s']+)/g)].map(([, image = '']) => image);
  const registries = images.map((image) => /^([^/]*[.:][^/]*|localhost)\//.exec(image)?.[1] ?? HUB_MIRROR);
  return [...new Set([HUB_MIRROR, ...registries])];
}
