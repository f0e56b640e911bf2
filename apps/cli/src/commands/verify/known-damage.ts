import type { Found } from './partition-check.js'
import { type BrokerStatus, METADATA } from './survey.js'

/**
 * Adds the damage that the brokers know to each result that shows none. A check cannot find it in a replica that is
 * closed, or that it has not reached. The metadata's result stands for the tables that partitions share.
 */
export function addKnownDamage(all: readonly Found[], statuses: readonly BrokerStatus[]): void {
  const clean = new Map(
    all
      .filter(({ state, differences }) => state !== 'deleted' && differences.length === 0)
      .map((found) => [found.partition, found]),
  )
  const add = (partition: string, line: string): void => {
    const differences = clean.get(partition)?.differences
    if (differences?.includes(line) === false) differences.push(line)
  }
  for (const { brokerId, damage = [], recovering = [], different_partitions: different = [] } of statuses) {
    for (const { partition = METADATA, reason } of damage)
      add(partition, `DAMAGED on broker ${brokerId}: ${reason}`)
    for (const { partition } of recovering)
      add(partition, `DAMAGED on broker ${brokerId}: its replica is closed until it is copied`)
    for (const partition of different) {
      const found = clean.get(partition)
      // A complete comparison is newer than the broker's finding.
      if (found?.state !== 'finished' || found.unchecked.size > 0)
        add(partition, 'DIFFERENT in an earlier comparison')
    }
  }
}
