import { PassThrough } from 'node:stream'
import { expect, test } from '@jest/globals'
import { confirmDeletion } from '../src/commands/remote/group-deletion.js'

/** Returns the prompt. */
async function confirm(topics: readonly string[], typed: string, isTTY = true): Promise<string> {
  const stdin = Object.assign(new PassThrough().end(typed), { isTTY })
  const stdout = Object.assign(new PassThrough(), { isTTY: true })
  await confirmDeletion('workers', topics, { stdin, stdout })
  return String(stdout.read(stdout.readableLength) ?? '')
}

test('a user can confirm the deletion of a group in several topics', async () => {
  expect(await confirm(['a', 'b'], 'y\n')).toContain('Topics a, b each have a group workers')
})

test.each(['n\n', '\n', ''])('the input %j cancels the deletion', async (typed) => {
  await expect(confirm(['a', 'b'], typed)).rejects.toThrow('nothing was deleted')
})

test('a deletion in one topic or without a terminal needs no confirmation', async () => {
  expect([await confirm(['a'], ''), await confirm(['a', 'b'], '', false)]).toEqual(['', ''])
})
