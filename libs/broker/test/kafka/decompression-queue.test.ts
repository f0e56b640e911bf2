import { setImmediate as nextTurn } from 'node:timers/promises'
import { expect, test } from '@jest/globals'
import { DecompressionQueue } from '../../src/kafka/apis/decompression-queue.js'

test('a client with many waiting batches gets no more turns than another', async () => {
  const queue = new DecompressionQueue(100)
  const served: string[] = []
  await Promise.all(
    ['a', 'a', 'a', 'a', 'b', 'b', 'c'].map(async (client) => {
      const slot = await queue.acquire(client)
      served.push(client)
      slot.end(0)
    }),
  )
  expect(served.join('')).toBe('abcabaa')
})

test('no batch starts while another has its turn, or while the held bytes are at the limit', async () => {
  const queue = new DecompressionQueue(100)
  const first = await queue.acquire('a')
  const second = queue.acquire('b').then(() => 'started')
  const state = () => Promise.race([second, nextTurn('waiting')])
  expect(await state()).toBe('waiting')
  const release = first.end(100)
  expect(await state()).toBe('waiting')
  release()
  expect(await state()).toBe('started')
})

test('bytes that are released twice make room only once', async () => {
  const queue = new DecompressionQueue(100)
  const release = (await queue.acquire('a')).end(100)
  release()
  const slot = await queue.acquire('a')
  slot.end(100)
  release()
  expect(await Promise.race([queue.acquire('a'), nextTurn('waiting')])).toBe('waiting')
})
