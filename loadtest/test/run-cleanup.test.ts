import { expect, test } from '@jest/globals'
import { deleteRunTopics } from '../src/run-cleanup.js'

test('a run deletes its own topics, including one that a late request creates, and no others', async () => {
  const others = ['orders', 'loadtest-produce-abcd-1', 'my-bounds-abc-1']
  const topics = new Set([...others, 'loadtest-produce-abc-1', 'bounds-abc-7'])
  const deleteTopic = (topic: string): Promise<void> => {
    topics.delete(topic)
    if (topic === 'bounds-abc-7') topics.add('loadtest-topic-abc-60-9')
    return Promise.resolve()
  }
  await deleteRunTopics({ listTopics: () => Promise.resolve([...topics]), deleteTopic }, 'abc')
  expect([...topics]).toEqual(others)
})
