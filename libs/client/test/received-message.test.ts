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

test("a message's group is not in its copies, and a program can still add a property of that name", () => {
  const fields = { partition: 'a.1', offset: 0, timestamp: 0 }
  const message = new ReceivedMessage(fields, { topic: 'a', group: 'billing' } as MessageDelivery)
  expect(message.group).toBe('billing')
  expect(Object.keys(message)).not.toContain('group')
  expect(Object.entries(Object.assign(message, { group: 'admins' }))).toContainEqual(['group', 'admins'])
})
