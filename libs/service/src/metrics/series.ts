export type Labels = Readonly<Record<string, string>>

/** The values of a metric: a single value, or one for each set of labels. */
export type Series<T> = T | Iterable<readonly [Labels, T]>
