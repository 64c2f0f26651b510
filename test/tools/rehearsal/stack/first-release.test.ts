/** Nodes of 0.1.0 refuse a spec with an unknown field, so a rehearsal must add none to it. */

import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { templateHooks } from '../../../../tools/rehearsal/stack/hooks.js';

const samples = readFileSync(new URL('../../../formats/stored-0.1.0.txt', import.meta.url), 'utf8');
const spec = JSON.stringify({
  ...JSON.parse(/^spec\t(.*)/m.exec(samples)?.[1] ?? ''),
  workloads: [{ kind: 'tasks', name: 'tasks' }],
});

/** Returns the spec that a rehearsal deploys for nodes with these variables. */
function deploy(hooks: ReturnType<typeof templateHooks>, variables: readonly string[]): string {
  const script = [
    'aws s3 cp s3://assets/agent.mjs /opt/synkti/agent.mjs',
    `echo '${'0'.repeat(64)}  /opt/synkti/agent.mjs' | sha256sum --check`,
    "cat > /etc/systemd/system/synkti.service <<'EOF'",
    'ExecStart=/usr/bin/node /opt/synkti/agent.mjs',
    ...variables.map((one) => `Environment=${one}`),
    'EOF',
    'systemctl enable --now synkti.service',
  ];
  const properties = { LaunchTemplateData: { UserData: btoa(script.join('\n')) } };
  const resources = [{ physicalId: JSON.parse(spec).launch.templateId, properties }];
  const context = { name: '/synkti/web/spec', resources, portOf: Number, runDir: '/run' };
  return hooks.parameter?.(spec, context as never).value ?? '';
}

it('adds no field for a stack of 0.1.0, nor for the upgrade that its nodes read', () => {
  const hooks = () => templateHooks({ gossip: 'local', timeScale: 0.1 });
  const later = ['SYNKTI_INTERRUPTION_FUNCTION=f', 'SYNKTI_DEREGISTRATION_DELAY_MS=30000'];
  expect(deploy(hooks(), later)).toMatch(/deregistrationDelayMs.*pacePercent|pacePercent.*deregistrationDelayMs/);
  const kept = hooks();
  for (const variables of [[], later]) {
    expect(JSON.parse(deploy(kept, variables))).toMatchObject({ gossip: { preset: 'local' } });
    expect(deploy(kept, variables)).not.toMatch(/pacePercent|deregistrationDelayMs/);
  }
});
