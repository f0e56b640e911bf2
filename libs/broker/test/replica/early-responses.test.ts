import { expect, test } from '@jest/globals'
import { EarlyResponses } from '../../src/replica/early-responses.js'

function batchIn(responses: EarlyResponses, sizeBytes = 1000) {
  const committed = Promise.withResolvers<undefined>()
  const persisted = Promise.withResolvers<undefined>()
  const onPersisted = (done: () => void): void => void persisted.promise.then(done)
  return { committed, persisted, response: responses.wait(sizeBytes, committed.promise, onPersisted) }
}

test("a batch is acknowledged when it is on the leader's disk or is committed, whichever comes first", async () => {
  const responses = new EarlyResponses({ bytesMax: 1_000_000 })
  const one = batchIn(responses)
  one.persisted.resolve(undefined)
  expect(await one.response).toBe('leader')
  const other = batchIn(responses)
  other.committed.resolve(undefined)
  expect(await other.response).toBe('quorum')
})

test('above the limit a batch waits for its commit, and each settled batch frees its bytes', async () => {
  const responses = new EarlyResponses({ bytesMax: 5000 })
  const [committed, lost] = [batchIn(responses), batchIn(responses)]
  for (const { persisted, response } of [committed, lost]) {
    persisted.resolve(undefined)
    expect(await response).toBe('leader')
  }
  const beyond = batchIn(responses)
  beyond.persisted.resolve(undefined)
  beyond.committed.resolve(undefined)
  expect(await beyond.response).toBe('quorum')
  committed.committed.resolve(undefined)
  lost.committed.reject(new Error('another leader wrote in its place'))
  await Promise.allSettled([committed.committed.promise, lost.committed.promise])
  expect(responses.usedBytes).toBe(0)
})

test('a batch that is lost before its leader has it on disk is rejected', async () => {
  const one = batchIn(new EarlyResponses({ bytesMax: 1_000_000 }))
  one.committed.reject(new Error('leadership was lost'))
  await expect(one.response).rejects.toThrow('leadership was lost')
})
