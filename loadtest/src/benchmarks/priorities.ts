import { type ClientCluster, startClientCluster } from '../client-cluster.js'
import { reportGoal } from '../goal.js'
import { openDriver as openBullmq } from '../peers/client/bullmq.js'
import type { Driver } from '../peers/client/driver.js'
import { openDriver as openSluice } from '../peers/client/sluice.js'
import { bullmq } from '../peers/servers/bullmq.js'
import { measureDrains } from '../priorities/drain.js'
import { measureGrowth } from '../priorities/growth.js'
import { measureInversions } from '../priorities/inversions.js'
import { measureMemory } from '../priorities/memory.js'
import { FEW, type PriorityPart } from '../priorities/parts.js'
import { measureUrgent } from '../priorities/urgent.js'
import type { RunContext } from '../runner.js'

interface Flags {
  readonly parts: readonly PriorityPart[]
  readonly jobs: number
  readonly rounds: number
  readonly small: number
  readonly partitions: readonly number[]
  readonly backlog: number
  readonly waiting: readonly number[]
}

export async function run(flags: Flags, context: RunContext): Promise<boolean> {
  const { parts, backlog: jobs } = flags
  const goals: boolean[] = []
  // It goes first, because the other parts leave garbage and connections in this process.
  if (parts.includes('memory')) goals.push(await context.interruptible(measureMemory(flags.waiting)))
  if (parts.includes('drain')) {
    const peer = await openBullmq(await bullmq.start(context.closers, context.signal))
    goals.push(await onCluster(context, (driver) => measureDrains({ Sluice: driver, BullMQ: peer }, flags)))
  }
  if (parts.includes('growth'))
    goals.push(await onCluster(context, (driver, started) => measureGrowth(started, driver, flags.small)))
  if (parts.includes('inversions')) await onCluster(context, (driver) => measureInversions(driver, flags))
  for (const distinctCount of parts.includes('urgent') ? [0, FEW] : [])
    goals.push(
      await onCluster(context, (driver, started) => measureUrgent(started, driver, { jobs, distinctCount })),
    )
  reportGoal(goals.every(Boolean))
  return true
}

async function onCluster<Result>(
  { closers, interruptible }: RunContext,
  measure: (driver: Driver, started: ClientCluster) => Promise<Result>,
): Promise<Result> {
  const started = await startClientCluster(closers)
  const { cluster } = started
  const brokerPorts = cluster.processes().flatMap(({ kind, port }) => (kind === 'broker' ? port : []))
  const driver = await openSluice({ address: `http://127.0.0.1:${cluster.port}`, brokerPorts })
  const result = await interruptible(measure(driver, started))
  await started.stop()
  return result
}
