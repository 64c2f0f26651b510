/** Stores dashboards, but draws none. Of CloudWatch's rules for a body, it checks only that each widget has a type. */
import { z } from 'zod';
import { parseJson } from '../json.ts';
import { AwsError } from '../wire/error.ts';
import { type JsonAction, jsonAction } from '../wire/json-service.ts';

/** The bodies by the names of their dashboards. */
export type Dashboards = Map<string, string>;

const body = z.object({ widgets: z.array(z.object({ type: z.unknown().optional() })) });

export const dashboardActions = (dashboards: Dashboards): Readonly<Record<string, JsonAction>> => ({
  GetDashboard: jsonAction({ DashboardName: z.string() }, ({ DashboardName }) => {
    const DashboardBody = dashboards.get(DashboardName);
    if (DashboardBody !== undefined) return { DashboardName, DashboardBody };
    throw new AwsError('ResourceNotFound', `Dashboard ${DashboardName} does not exist`, 404);
  }),
  PutDashboard: jsonAction({ DashboardName: z.string(), DashboardBody: z.string() }, (input) => {
    const widgets = body.safeParse(parseJson(input.DashboardBody)).data?.widgets;
    if (widgets === undefined) throw new AwsError('InvalidParameterInput', 'The dashboard body is invalid');
    dashboards.set(input.DashboardName, input.DashboardBody);
    const DashboardValidationMessages = widgets.flatMap(({ type }, index) =>
      typeof type === 'string' ? [] : { DataPath: `/widgets/${index}`, Message: 'The widget has no type' },
    );
    return { DashboardValidationMessages };
  }),
});
