import { expect, test } from '@jest/globals'
import { nextTurn } from '@sluice/foundation'
import { uploadTurn } from '../src/forwarding/upload-turns.js'

const CHUNK_BYTES = 64 * 1024

async function upload(sizeBytes: number): Promise<void> {
  for (let readBytes = CHUNK_BYTES; readBytes <= sizeBytes; readBytes += CHUNK_BYTES)
    await uploadTurn(readBytes, CHUNK_BYTES)
}

test('a turn reads eight large uploads, and a small one does not wait for the others', async () => {
  let endedCount = 0
  const large = Array.from({ length: 40 }, () => upload(1024 * 1024).then(() => endedCount++))
  await upload(2 * CHUNK_BYTES)
  const counts: number[] = []
  for (let i = 0; i < 4; i++) {
    await nextTurn()
    counts.push(endedCount)
  }
  await Promise.all(large)
  // The first count includes the turn in which the uploads began.
  expect(counts).toEqual([16, 24, 32, 40])
})
