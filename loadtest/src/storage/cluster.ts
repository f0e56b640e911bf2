import { readFileSync } from 'node:fs'
import path from 'node:path'
import { type BrokerAccess, brokerAccess } from '@sluice/e2e'
import { messageOf } from '@sluice/foundation'

export interface BrokerProcess {
  readonly id: number
  readonly pid: number
  readonly port: number
}

/** A cluster that `npm start` runs in a data directory of this machine. */
export interface RunningCluster {
  readonly clusterId: string
  readonly postgresUrl: string
  readonly brokers: readonly BrokerProcess[]
  readonly access: BrokerAccess
}

export interface Sample {
  /** The number of messages in the topic's partitions. */
  readonly stored: number
  /** The number of messages that have been flushed to every replica's database. */
  readonly materialised: number
  /** The resident memory of the largest broker. */
  readonly residentMb: number
  readonly residentMbAll: readonly number[]
}

export interface PartitionStatus {
  readonly name: string
  readonly role: 'leader' | 'follower'
  readonly end: number
  readonly materialised: number
  /** The index up to which the Raft log has been truncated. */
  readonly compacted: number
  readonly applied: number
}

export function findCluster(dataDirectory: string): RunningCluster {
  const file = JSON.parse(readClusterFile(dataDirectory)) as {
    readonly clusterId: string
    readonly postgresUrl: string
    readonly processes: readonly {
      readonly kind: string
      readonly id: number
      readonly pid: number | null
      readonly port: number | null
    }[]
  }
  const brokers = file.processes.flatMap(({ kind, id, pid, port }) =>
    kind === 'broker' && pid !== null && port !== null ? [{ id, pid, port }] : [],
  )
  if (brokers.length === 0)
    throw new Error(`no broker is running in ${dataDirectory}: start a cluster there first`)
  return {
    clusterId: file.clusterId,
    postgresUrl: file.postgresUrl,
    brokers,
    access: brokerAccess(dataDirectory),
  }
}

function readClusterFile(dataDirectory: string): string {
  try {
    return readFileSync(path.join(dataDirectory, 'cluster.json'), 'utf8')
  } catch (cause) {
    throw new Error(
      `there is no cluster in ${path.resolve(dataDirectory)} (${messageOf(cause)}): start one with npm start, or pass its data directory with --data-dir`,
      { cause },
    )
  }
}

export async function sample(cluster: RunningCluster, topic: string): Promise<Sample> {
  const statuses = await Promise.all(
    cluster.brokers.map(({ port }) => partitionsOf(port, topic, cluster.access)),
  )
  const ends = new Map<string, number>()
  const materialised = new Map<string, number>()
  for (const status of statuses)
    for (const partition of status) {
      ends.set(partition.name, Math.max(ends.get(partition.name) ?? 0, partition.end))
      const known = materialised.get(partition.name) ?? Number.POSITIVE_INFINITY
      materialised.set(partition.name, Math.min(known, partition.materialised))
    }
  const residentMbAll = cluster.brokers.map(({ pid }) => residentMb(pid))
  return {
    stored: sum(ends.values()),
    materialised: sum(materialised.values()),
    residentMb: Math.max(...residentMbAll),
    residentMbAll,
  }
}

/** @param access not needed for a `LocalCluster`, whose internal ports are open */
export async function partitionsOf(
  port: number,
  topic: string,
  access?: BrokerAccess,
): Promise<readonly PartitionStatus[]> {
  const response = await (access?.get(port, '/status') ?? fetch(`http://127.0.0.1:${port}/status`))
  const { partitions } = (await response.json()) as { readonly partitions: readonly PartitionStatus[] }
  return partitions.filter(({ name }) => name.startsWith(`${topic}.`))
}

export function databaseUrl(cluster: RunningCluster, brokerId: number): string {
  const url = new URL(cluster.postgresUrl)
  url.pathname = `/sluice_broker_${brokerId}`
  return url.href
}

export function residentMb(pid: number): number {
  const match = /^VmRSS:\s+(\d+) kB$/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))
  return match === null ? 0 : Math.round(Number(match[1]) / 1024)
}

function sum(values: Iterable<number>): number {
  let total = 0
  for (const value of values) total += value
  return total
}
