import { invariant, type Random } from '@sluice/foundation'
import { CALLER_COUNT, type Deployment } from '../deployment.js'
import { differencesOf } from '../differences.js'
import type { Testbed } from '../testbed.js'
import { withoutTolerated } from '../tolerated.js'
import { type Observation, Performer } from './performer.js'
import { type Sequence, type Step, stepText } from './step.js'

/** The steps that a finding shows before the one that differs. */
const CONTEXT_STEPS = 4
const DIFFERENCES_SHOWN_MAX = 5
/** The limit for a count, a page of ten, or a `clean()` with a limit. It allows about 250 jobs of a backlog, which has thousands. */
const RECEIVED_BYTES_MAX = 500_000
/** A difference in one of these steps leaves the queues equal, so the sequence continues. */
const READS: readonly Step['kind'][] = ['counts', 'countsPerPriority', 'page']

/** Performs each step on both deployments, and returns the findings. It stops once the queues may have diverged. */
export async function compareSequence(
  testbed: Testbed,
  sequence: Sequence,
  random: Random,
): Promise<string[]> {
  const { deployments } = testbed
  const { steps, worker, topicSettings } = sequence
  if (topicSettings !== undefined) await testbed.alterTopic(topicSettings)
  const performers = deployments.map((deployment) => new Performer(deployment, worker))
  const titles = [deployments[0].title, deployments[1].title] as const
  const failoverAt = random.below(steps.length - 1)
  const findings: string[] = []
  const costly: string[] = []

  for (const [index, step] of steps.entries()) {
    const callerIndex = random.below(CALLER_COUNT)
    const title = `step ${index + 1}, ${stepText(step)}`
    testbed.trace(`${title} (process ${callerIndex + 1})`)
    const observe = async (side: 0 | 1): Promise<Observation> => {
      const deployment = deployments[side]
      const perform = (): Promise<Observation> =>
        performers[side]!.perform(step, deployment.callers[callerIndex]!)
      if (sequence.isMetered !== true || !isBounded(step)) return perform()
      const [observation, bytes] = await metered(deployment, callerIndex, perform)
      if (bytes > RECEIVED_BYTES_MAX) costly.push(`${title}: ${kB(bytes)} from ${deployment.title}`)
      return observation
    }
    const [expected, actual] = await Promise.all([
      observe(0),
      observe(1),
      index === failoverAt && testbed.failOver(),
    ])
    const differences = differencesOf(
      withoutTolerated(expected, sequence),
      withoutTolerated(actual, sequence),
      titles,
    )
    if (differences.length === 0) continue
    const isRead = READS.includes(step.kind)
    findings.push(findingOf(title, differences, isRead ? [] : steps.slice(0, index)))
    if (!isRead) break
  }
  if (costly.length > 0)
    findings.push([`steps that received over ${kB(RECEIVED_BYTES_MAX)}:`, ...costly].join('\n  '))
  return findings
}

/** Returns whether the work of a step must not grow with the queue. */
function isBounded(step: Step): boolean {
  return READS.includes(step.kind) || (step.kind === 'clean' && step.limit > 0)
}

async function metered(
  { callers, title }: Deployment,
  callerIndex: number,
  perform: () => Promise<Observation>,
): Promise<[Observation, bytes: number]> {
  const caller = callers[callerIndex]!
  // A lookup makes the backend catch up with the queue's notes, which each process reads only once.
  await caller.call('describe', 'missing')
  const before = await caller.call('receivedBytes')
  const observation = await perform()
  const bytes = (await caller.call('receivedBytes')) - before
  invariant(bytes > 0, `the meter sees the connections to ${title}`)
  return [observation, bytes]
}

function findingOf(title: string, differences: readonly string[], earlier: readonly Step[]): string {
  const hiddenCount = differences.length - DIFFERENCES_SHOWN_MAX
  const context = earlier
    .flatMap((step, index) => (step.kind === 'inspect' ? [] : `after step ${index + 1}, ${stepText(step)}`))
    .slice(-CONTEXT_STEPS)
  return [
    `${title}:`,
    ...differences.slice(0, DIFFERENCES_SHOWN_MAX),
    ...(hiddenCount > 0 ? [`and ${hiddenCount} more differences`] : []),
    ...context.reverse(),
  ].join('\n  ')
}

function kB(bytes: number): string {
  return `${Math.round(bytes / 1000)} kB`
}
