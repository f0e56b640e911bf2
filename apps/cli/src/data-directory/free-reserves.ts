import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { freeReserveOfFullDisk } from '@sluice/raft'

/**
 * Removes the room that the brokers' logs keep in reserve, where the disk is nearly full: PostgreSQL starts before the
 * brokers, and may need it. What cannot be removed stays.
 */
export async function freeReserves(dataDirectory: string): Promise<void> {
  const names = await readdir(dataDirectory).catch(() => [])
  await Promise.allSettled(
    names
      .filter((name) => name.startsWith('broker-'))
      .map((name) => freeReserveOfFullDisk(join(dataDirectory, name, 'log'))),
  )
}
