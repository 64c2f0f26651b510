/** Describes an incident in the same way for its marker, its row in the list, and its steps. */
import type { IncidentCard } from '../picture.ts';
import { secondsText } from './format.ts';

export const isOver = ({ healedMs, overText }: IncidentCard): boolean => healedMs !== null || overText !== undefined;

export const incidentClasses = (incident: IncidentCard): string => incident.kind + (isOver(incident) ? ' over' : '');

export function outcomeText({ overText, healedMs, atMs }: IncidentCard): string {
  if (overText) return overText;
  return healedMs === null ? 'not replaced yet' : `replaced after ${secondsText(healedMs - atMs)}`;
}
