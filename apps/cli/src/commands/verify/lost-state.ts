import { lostStateAdvice } from '@sluice/contracts'
import { networkReason } from '@sluice/foundation'
import { type Caller, request } from './broker-request.js'
import type { LostState } from './survey.js'

export interface SkipOptions extends Caller {
  readonly topic: string | undefined
  /** Replaces the messages that are intact on no replica with a gap. */
  readonly skipsLost?: boolean
  /** The broker whose damaged state replaces the other replicas', even where theirs is intact. */
  readonly keptBroker?: number | undefined
}

/** Giving up state can run finished jobs again, so the operator must name the topic. */
export async function settleLoss(
  replicas: readonly LostState[],
  options: SkipOptions,
): Promise<{ readonly text: string; readonly isSettled: boolean }> {
  const { topic } = replicas[0]!
  if (options.skipsLost !== true || options.topic === undefined)
    return {
      text: `is DAMAGED at ${replicas.map((one) => one.address).join(', ')}. ${lostStateAdvice(topic)}`,
      isSettled: false,
    }
  try {
    const tables = await skipState(replicas, options)
    const text =
      tables.length === 0 ? 'was repaired.' : `continues without its lost rows of ${tables.join(', ')}.`
    return { text, isSettled: true }
  } catch (error) {
    return { text: `is still DAMAGED: ${networkReason(error)}`, isSettled: false }
  }
}

/** Returns the tables whose lost rows were given up. A broker changes nothing if it names another that loses less. */
async function skipState(replicas: readonly LostState[], options: SkipOptions): Promise<readonly string[]> {
  const { keptBroker } = options
  const asked = new Set<number>()
  for (let id = keptBroker ?? replicas[0]!.brokerId; !asked.has(id);) {
    asked.add(id)
    const replica = replicas.find(({ brokerId }) => brokerId === id)
    if (replica === undefined)
      throw new Error(
        `Broker ${id} has not reported this loss. Include all of the partition's brokers in the command.`,
      )
    const body = { partition: replica.partition, is_chosen: keptBroker !== undefined }
    const reply = await request(options, replica.address, '/verify/skip-state', body)
    if (typeof reply['better_broker'] !== 'number') return reply['tables'] as readonly string[]
    id = reply['better_broker']
  }
  throw new Error('Its replicas are still being compared. Run the command again.')
}
