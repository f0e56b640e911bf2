interface LagFields {
  readonly lag: number | null
  readonly lag_is_upper_bound?: boolean | undefined
}

export function lagText({ lag, lag_is_upper_bound: isBound }: LagFields): string {
  if (lag === null) return '-'
  return isBound === true ? `up to ${lag}` : String(lag)
}
