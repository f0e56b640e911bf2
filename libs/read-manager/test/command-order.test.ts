import { setImmediate as settled } from 'node:timers/promises'
import { expect, test } from '@jest/globals'
import { CommandOrder } from '../src/stream/command-order.js'

test('a command waits only for earlier ones with a common ack id, and runs even if those fail', async () => {
  const order = new CommandOrder()
  const started: string[] = []
  const send = (ids: string) => {
    const end = Promise.withResolvers<undefined>()
    const done = order.run(ids.split(''), () => {
      started.push(ids)
      return end.promise
    })
    return { end, done }
  }
  const [first, second] = [send('aa'), send('ab'), send('c')]
  await settled()
  expect(started).toEqual(['aa', 'c'])
  first.end.reject(new Error('lost'))
  await expect(first.done).rejects.toThrow('lost')
  send('a')
  await settled()
  expect(started).toEqual(['aa', 'c', 'ab'])
  second.end.resolve(undefined)
  await settled()
  expect(started).toEqual(['aa', 'c', 'ab', 'a'])
})
