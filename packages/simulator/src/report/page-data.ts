/** The data that saved pages contain as JSON, for the scripts in ../browser/. */

/** A chart for Plotly with its title and explanation. */
export interface Chart {
  readonly id: string;
  readonly title: string;
  /** Explanation in one or two sentences. */
  readonly note: string;
  readonly data: readonly object[];
  readonly layout: Readonly<Record<string, unknown>>;
  readonly heightPx: number;
}

/** A parameter that a sweep varies, with the labels of its values. */
export interface HeatMapAxis {
  readonly name: string;
  readonly labels: readonly string[];
}

export interface HeatMapData {
  /** The policy that Synkti uses, or null if the sweep does not include it. */
  readonly own: string | null;
  /** The titles of metrics whose names would not make a good title. */
  readonly titles: Readonly<Record<string, string>>;
  readonly axes: readonly HeatMapAxis[];
  readonly results: readonly {
    /** The scenario's label on each axis. */
    readonly labels: readonly string[];
    /** The mean values by policy and metric. JSON turns a value that is not finite into null. */
    readonly policies: Readonly<Record<string, Readonly<Record<string, number | null>>>>;
  }[];
}
