import { networkReason } from '@sluice/foundation'
import { Pool } from 'undici'
import { postJson } from '../post-json.js'
import type { ReaderGroup, Reading } from './reading.js'

const CALL_TIMEOUT_MS = 30_000

/** Consumes batches or large messages, with one connection per worker. */
export async function readLargeResponses(
  url: string,
  reading: Reading,
  messagesPerCall: number,
): Promise<void> {
  const readers = reading.groups.flatMap((group) => Array.from({ length: group.readers }, () => group))
  const pool = new Pool(url, {
    connections: readers.length,
    headersTimeout: CALL_TIMEOUT_MS,
    bodyTimeout: CALL_TIMEOUT_MS,
  })
  try {
    reading.begin()
    await Promise.all(readers.map((group) => readOn(pool, group, reading, messagesPerCall)))
  } finally {
    await pool.close()
  }
}

async function readOn(
  pool: Pool,
  group: ReaderGroup,
  reading: Reading,
  messagesPerCall: number,
): Promise<void> {
  while (!reading.isOver) {
    const { consumer } = group
    if (consumer === undefined) return
    const body = JSON.stringify({
      consumer_id: consumer.id,
      topic_name: reading.topic,
      ...(messagesPerCall === 1 ? {} : { max_messages: messagesPerCall }),
    })
    const calledAt = performance.now()
    try {
      const response = await postJson(pool, '/consumer/consume', body)
      reading.took(performance.now() - calledAt)
      // These responses are ASCII, and latin1 is the cheapest way to decode them.
      reading.responded(group, consumer, response.status, response.body.toString('latin1'))
    } catch (error) {
      reading.took(performance.now() - calledAt)
      reading.failed(networkReason(error))
    }
  }
}
