import { median } from '@sluice/foundation'
import { alternate, ratiosOf } from '../alternating-rounds.js'
import { print } from '../output.js'
import type { Driver } from '../peers/client/driver.js'
import { Backlog } from './backlog.js'
import { FEW, MANY, titleOf } from './parts.js'

/** By the number of distinct priorities. */
const PLAIN_RATIOS_MIN: Readonly<Record<number, number>> = { [FEW]: 0.4, [MANY]: 0.25 }
const BULLMQ_RATIO_MIN = 2
const WARM_UP_JOBS_MAX = 20_000

export async function measureDrains(
  drivers: Readonly<Record<'Sluice' | 'BullMQ', Driver>>,
  { jobs, rounds }: { readonly jobs: number; readonly rounds: number },
): Promise<boolean> {
  const caseOf = (system: keyof typeof drivers, distinctCount: number) => ({ system, distinctCount })
  const plain = caseOf('Sluice', 0)
  const pairs = [FEW, MANY].map((count) => [caseOf('Sluice', count), caseOf('BullMQ', count)] as const)
  const cases = [plain, ...pairs.flat()]
  const rates = await alternate(
    cases,
    { rounds, hasWarmUp: true },
    async ({ system, distinctCount }, round) => {
      const queue = await drivers[system].createQueue(`drain-${distinctCount}-${round}`, 1)
      const backlog = new Backlog(round === 0 ? Math.min(jobs, WARM_UP_JOBS_MAX) : jobs, distinctCount)
      await backlog.publishTo(queue)
      const rate = jobs / (await backlog.drain(queue))
      if (round > 0)
        print(`round ${round}: ${system} with ${titleOf(distinctCount)}: ${rate.toFixed(0)} msg/s`)
      return rate
    },
  )
  const ratesOf = (one: typeof plain): readonly number[] => rates[cases.indexOf(one)]!
  let isMet = true
  for (const [ours, theirs] of pairs) {
    const plainRatioMin = PLAIN_RATIOS_MIN[ours.distinctCount]!
    const ratioTo = (other: typeof plain): number => median(ratiosOf(ratesOf(ours), ratesOf(other)))
    print(
      `With ${titleOf(ours.distinctCount)}, the throughput is ${ratioTo(plain).toFixed(2)} × that of plain jobs, and ${ratioTo(theirs).toFixed(2)} × BullMQ's. The goals are at least ${plainRatioMin} and ${BULLMQ_RATIO_MIN}.`,
    )
    isMet &&= ratioTo(plain) >= plainRatioMin && ratioTo(theirs) >= BULLMQ_RATIO_MIN
  }
  return isMet
}
