import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { freeReserveOfFullDisk } from '@sluice/raft'

/**
 * Frees the disk space that the brokers' write-ahead logs hold in reserve, if the disk is nearly full. PostgreSQL
 * starts before the brokers and may need that space. Failures are ignored.
 */
export async function freeReserves(dataDirectory: string): Promise<void> {
  const names = await readdir(dataDirectory).catch(() => [])
  await Promise.allSettled(
    names
      .filter((name) => name.startsWith('broker-'))
      .map((name) => freeReserveOfFullDisk(join(dataDirectory, name, 'log'))),
  )
}
