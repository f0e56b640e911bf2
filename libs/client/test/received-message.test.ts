import { expect, test } from '@jest/globals'
import { type MessageDelivery, ReceivedMessage } from '../src/consume/handler/received-message.js'

test('headerList keeps a null header value distinct from an empty one', () => {
  const fields = {
    partition: 'a.1',
    offset: 0,
    timestamp: 0,
    message: '',
    headers: { a: '' },
    header_list: [{ name: 'a' }, { name: 'a', value_base64: '' }],
  }
  expect(new ReceivedMessage(fields, { topic: 'a' } as MessageDelivery).headerList).toEqual([
    { name: 'a', value: null },
    { name: 'a', value: Buffer.alloc(0) },
  ])
})
