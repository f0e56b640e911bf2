import { useEffect, useState } from 'preact/hooks'

const KEPT_MAX = 120

interface Sample {
  readonly at: number
  readonly total: number
}

/** Returns a counter's rate per second between consecutive samples, oldest first. */
export function useRate(total: number | undefined, at: number): readonly number[] {
  const [{ rates, last }, setState] = useState<{
    readonly rates: readonly number[]
    readonly last?: Sample
  }>({ rates: [] })
  useEffect(() => {
    if (total === undefined || at === last?.at) return
    const seconds = last === undefined ? 0 : (at - last.at) / 1000
    // The total drops when a broker that contributes to it does not respond.
    const rate = last === undefined || total < last.total ? undefined : (total - last.total) / seconds
    setState({
      rates: rate === undefined ? rates : [...rates, rate].slice(-KEPT_MAX),
      last: { at, total },
    })
  }, [total, at])
  return rates
}
