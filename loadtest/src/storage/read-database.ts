import { decodeRecords, type GroupId, readBatchHeader } from '@sluice/domain'
import { BatchReader } from '@sluice/persistence'

/** The page size with which a broker reads from its database. */
const READ_BYTES = 1024 * 1024

/** Reads partitions back from a broker's database, and decodes every record. */
export async function readDatabase(
  url: string,
  groupIds: readonly GroupId[],
  messagesMax: number,
): Promise<{ readonly messages: number; readonly perSecond: number }> {
  const reader = new BatchReader({ url, poolMax: 1, applicationName: 'sluice load test' })
  let messages = 0
  const began = performance.now()
  try {
    for (const groupId of groupIds) {
      for (let offset = 0; messages < messagesMax;) {
        const batches = await reader.read(groupId, offset, READ_BYTES)
        const last = batches.at(-1)
        if (last === undefined) break
        for (const batch of batches) messages += decodeRecords(batch).length
        const header = readBatchHeader(last)
        offset = header.baseOffset + header.recordCount
      }
    }
  } finally {
    await reader.close()
  }
  return { messages, perSecond: (messages / (performance.now() - began)) * 1000 }
}
