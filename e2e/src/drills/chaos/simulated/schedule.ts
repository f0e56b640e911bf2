import type { Random } from '@sluice/foundation'
import { COPIES } from '../chaos-cluster.js'
import { factsOf, type FaultKind } from '../fault.js'
import { type Episode, mayJoin, planEpisodes } from '../schedule.js'

interface SimulatedScheduleOptions {
  readonly random: Random
  readonly brokerCount: number
  readonly kinds: readonly FaultKind[]
  readonly count: number
  /** Whether one episode raises the feature level. */
  readonly raisesLevel: boolean
}

/** Longer than any planned episode. */
const EPISODE_MS_MAX = 20_000
/** Some faults end before any process notices, and a few outlast the timeouts of requests. */
const HOLD_FACTORS = [0.01, 0.1, 0.3, 0.3, 0.5, 0.5, 0.5, 1, 1, 1, 1, 4]
const QUIET_FACTOR_MAX = 0.3

/** Plans the real run's episodes with more varied durations, and with shorter quiet periods. */
export function planSimulatedEpisodes({
  random,
  brokerCount,
  kinds,
  count,
  raisesLevel,
}: SimulatedScheduleOptions): readonly Episode[] {
  const others = kinds.filter((kind) => kind !== 'level-raised')
  const durationMs = count * EPISODE_MS_MAX
  const planned = planEpisodes({
    random,
    brokerCount,
    copies: COPIES,
    kinds: others.length > 0 ? others : kinds,
    durationMs,
  })
  if (others.length === 0) {
    if (!raisesLevel) throw new Error('this scenario cannot raise the feature level')
    return planned.slice(0, Math.min(count, 1))
  }
  let isRaisePending = raisesLevel
  return planned.slice(0, count).map(({ faults, holdMs, quietMs }, i) => {
    // A damaged log needs the planned duration.
    const isFixed = faults.some(({ kind }) => factsOf(kind).family === 'log')
    const isRaised =
      random.below(count - i) < 2 &&
      isRaisePending &&
      faults.every(({ kind }) => mayJoin(kind, 'level-raised'))
    if (isRaised) isRaisePending = false
    return {
      faults: isRaised ? [...faults, { kind: 'level-raised', targets: [], seed: 0 }] : faults,
      holdMs: isFixed ? holdMs : holdMs * HOLD_FACTORS[random.below(HOLD_FACTORS.length)]!,
      quietMs: quietMs * random.next() * QUIET_FACTOR_MAX,
    }
  })
}
