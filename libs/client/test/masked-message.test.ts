import { once } from 'node:events'
import type { Writable } from 'node:stream'
import { expect, test } from '@jest/globals'
import * as ws from 'ws'
import { maskMessage } from '../src/requests/connection/masked-message.js'

const { Receiver } = ws as unknown as { Receiver: new (options: { isServer: boolean }) => Writable }

test.each([1, 2, 3, 4, 125, 126, 127, 65_535, 65_536, 500_001])(
  'a server reads a masked message of %i bytes',
  async (size) => {
    const original = Buffer.alloc(size, 'message')
    const payload = Buffer.from(original)
    const receiver = new Receiver({ isServer: true })
    const received = once(receiver, 'message')
    receiver.write(Buffer.concat([maskMessage(payload), payload]))
    const [message, isBinary] = (await received) as [Buffer, boolean]
    expect({ isBinary, isEqual: message.equals(original) }).toEqual({ isBinary: true, isEqual: true })
  },
)

test('every message has a new mask', () => {
  expect(maskMessage(Buffer.alloc(8))).not.toEqual(maskMessage(Buffer.alloc(8)))
})
