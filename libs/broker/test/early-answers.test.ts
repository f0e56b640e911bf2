import { expect, test } from '@jest/globals'
import { deferred } from '@sluice/foundation'
import { EarlyAnswers } from '../src/replica/early-answers.js'

function batchIn(answers: EarlyAnswers, sizeBytes = 1000) {
  const committed = deferred<undefined>()
  const persisted = deferred<undefined>()
  const onPersisted = (done: () => void): void => void persisted.promise.then(done)
  return { committed, persisted, answer: answers.wait(sizeBytes, committed.promise, onPersisted) }
}

test('a batch is answered when the leader has it, or when it is committed if that is first', async () => {
  const answers = new EarlyAnswers({ bytesMax: 1_000_000 })
  const one = batchIn(answers)
  one.persisted.resolve(undefined)
  expect(await one.answer).toBe('leader')
  const other = batchIn(answers)
  other.committed.resolve(undefined)
  expect(await other.answer).toBe('quorum')
})

test('beyond the bound a batch waits until it is committed, and room comes back with every batch whose fate is known', async () => {
  const answers = new EarlyAnswers({ bytesMax: 5000 })
  const [committed, lost] = [batchIn(answers), batchIn(answers)]
  for (const { persisted, answer } of [committed, lost]) {
    persisted.resolve(undefined)
    expect(await answer).toBe('leader')
  }
  const beyond = batchIn(answers)
  beyond.persisted.resolve(undefined)
  beyond.committed.resolve(undefined)
  expect(await beyond.answer).toBe('quorum')
  committed.committed.resolve(undefined)
  lost.committed.reject(new Error('another leader wrote in its place'))
  await Promise.allSettled([committed.committed.promise, lost.committed.promise])
  expect(answers.usedBytes).toBe(0)
})

test('a batch that is lost before its leader has it on disk is refused', async () => {
  const one = batchIn(new EarlyAnswers({ bytesMax: 1_000_000 }))
  one.committed.reject(new Error('leadership was lost'))
  await expect(one.answer).rejects.toThrow('leadership was lost')
})
