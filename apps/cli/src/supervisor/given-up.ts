import { readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { decodeUtf8, messageOf } from '@sluice/foundation'
import { readClusterFile } from '../data-directory/cluster-file.js'
import { dataPaths } from '../data-directory/data-paths.js'

const FILE_NAME = 'given-up.json'

/**
 * Returns the ids of the brokers that were removed, or evicted by a forced recovery. The cluster rejects these brokers
 * permanently, so they are not started.
 * @throws Error if `given-up.json`, which lists them, is invalid
 */
export function givenUpBrokers(dataDirectory: string, clusterId: string): ReadonlySet<number> {
  const file = join(dataDirectory, FILE_NAME)
  let bytes: Buffer
  try {
    bytes = readFileSync(file)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return new Set()
    throw error
  }
  try {
    const { cluster_id, brokers } = JSON.parse(decodeUtf8(bytes)) as Record<string, unknown>
    if (!Array.isArray(brokers) || !brokers.every(Number.isSafeInteger))
      throw new Error('brokers is not a list of ids')
    return new Set(cluster_id === clusterId ? (brokers as number[]) : [])
  } catch (cause) {
    throw new Error(`${file} cannot be read: ${messageOf(cause)}`, { cause })
  }
}

/**
 * Records brokers as permanently removed or evicted, so that they are not started again. Does nothing if the data
 * directory does not belong to this cluster.
 */
export function noteGivenUp(dataDirectory: string, clusterId: string, brokers: readonly number[]): void {
  if (readClusterFile(dataPaths(dataDirectory).clusterFile)?.clusterId !== clusterId) return
  const all = [...new Set([...givenUpBrokers(dataDirectory, clusterId), ...brokers])].sort((a, b) => a - b)
  const file = join(dataDirectory, FILE_NAME)
  const draft = `${file}.${process.pid}.tmp`
  writeFileSync(draft, `${JSON.stringify({ cluster_id: clusterId, brokers: all }, null, 2)}\n`, {
    flush: true,
  })
  renameSync(draft, file)
}
