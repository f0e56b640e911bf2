import { type Sluice, SluiceError } from '@sluice/client'
import type { ResponseOf } from '@sluice/contracts'
import { counted } from '../../terminal/amount-text.js'
import { type BrokerView, livenessOf } from './broker-view.js'
import { clusterHealth } from './cluster-health.js'

/** Each topic costs one request per check. */
const TOPICS_MAX = 10
const NAMES_MAX = 10

type Partition = ResponseOf<'listPartitions'>['partitions'][number]

/** Names the partitions whose replicas cannot leave a broker because they have no quorum, with the remedies. */
export async function strandedText(
  sluice: Sluice,
  brokers: readonly BrokerView[],
  { broker_id: id, replicas: replicaCount }: BrokerView,
): Promise<string | undefined> {
  const down = brokers.filter((one) => livenessOf(one) !== 'alive').map((one) => one.broker_id)
  if (down.length === 0 || replicaCount === 0) return undefined
  const stranded = (await leaderlessPartitions(sluice)).filter(
    ({ replicas }) =>
      replicas.includes(id) && 2 * replicas.filter((one) => down.includes(one)).length >= replicas.length,
  )
  if (stranded.length === 0) return undefined
  const names = stranded.slice(0, NAMES_MAX).map(({ partition }) => partition)
  const needed = down.filter((one) => stranded.some(({ replicas }) => replicas.includes(one)))
  return (
    `The removal waits for ${counted(stranded.length, 'partition')} without a quorum: ${names.join(', ')}${stranded.length > NAMES_MAX ? ' and others' : ''}. ` +
    `To keep the messages, restart ${needed.map((one) => `broker ${one}`).join(' or ')} with its data directory. ` +
    'If that data is permanently lost, run "sluice recover plan", or delete the topic of a partition that has no other replica (see docs/operating/recovery.md).'
  )
}

async function leaderlessPartitions(sluice: Sluice): Promise<readonly Partition[]> {
  try {
    const { problems } = await clusterHealth(sluice)
    const topics = problems.find(({ kind }) => kind === 'no_leader')?.topics ?? []
    const responses = await Promise.all(
      topics
        .slice(0, TOPICS_MAX)
        .map((topic) => sluice.request('GET', `/topics/${encodeURIComponent(topic)}/partitions`)),
    )
    return responses
      .flatMap(({ partitions }) => partitions as readonly Partition[])
      .filter(({ leader }) => leader === null)
  } catch (error) {
    // The removal needs no read manager, and a topic may be deleted between the requests.
    if (error instanceof SluiceError) return []
    throw error
  }
}
