import { expect, test } from '@jest/globals'
import { topicOf } from '../src/index.js'

test('a valid name with the default prefix is its own topic', () => {
  expect([topicOf('mail'), topicOf('mail.eu-1', 'bull')]).toEqual(['mail', 'mail.eu-1'])
})

test('other queues get valid topics that no queue shares', () => {
  const names = [
    '{mail}',
    '(mail)',
    'app.mail',
    'mail.dead',
    'mail.bullmq-notes',
    '..',
    '邮件',
    'x'.repeat(300),
  ]
  const topics = [...names.map((name) => topicOf(name)), topicOf('mail', 'app'), topicOf('mail', '{app}:eu')]
  expect(new Set([...topics, 'mail', 'mail.dead', 'mail.bullmq-notes']).size).toBe(topics.length + 3)
  expect(topics.filter((topic) => !/^[\w.-]{3,160}$/.test(topic))).toEqual([])
})
