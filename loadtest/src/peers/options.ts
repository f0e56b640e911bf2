import { InvalidArgumentError } from 'commander'
import { PEER_NAMES, type PeerName } from './system.js'
import { allWorkloads, type Workload } from './workloads.js'

/** Parses `none`, or a list such as `nats,rabbitmq`. A single-node peer adds `single`, with which it is compared. */
export function parsePeers(text: string): PeerName[] {
  if (text.trim() === 'none') return []
  const names = namesIn(text)
  if (!names.every((name) => PEER_NAMES.some((known) => known === name)))
    throw new InvalidArgumentError(`The peers are ${PEER_NAMES.join(', ')}. Use none to measure only Sluice.`)
  if (names.includes('bullmq') || names.includes('pg-boss')) names.push('single')
  return PEER_NAMES.filter((name) => names.includes(name))
}

export const WORKLOAD_NAMES = allWorkloads().map(({ name }) => name)

/** Parses a list such as `publish-64,workers`. */
export function parseWorkloads(text: string): Workload[] {
  const names = namesIn(text)
  const unknown = names.find((name) => !WORKLOAD_NAMES.includes(name))
  if (unknown !== undefined)
    throw new InvalidArgumentError(
      `Unknown workload ${JSON.stringify(unknown)}. The workloads are ${WORKLOAD_NAMES.join(', ')}.`,
    )
  return allWorkloads().filter(({ name }) => names.includes(name))
}

function namesIn(list: string): string[] {
  return list.split(',').map((name) => name.trim())
}
