import { expect, test } from '@jest/globals'
import { checkLevel } from '../src/index.js'

const COMMAND = { kind: 'note-closing-seek', at: 1, topic: 'A' } as const
const REJECTION = { error: { code: 'UNSUPPORTED_VERSION' } }

function stateWith(result: typeof REJECTION | undefined): Parameters<typeof checkLevel>[0]['state'] {
  return { levelRejection: () => result }
}

test.each([
  ['needs no refresh if the local copy allows it', undefined, undefined, 0],
  ['is allowed after a refresh if the level has just been raised', REJECTION, undefined, 1],
  ["is rejected after a refresh if it is above the cluster's level", REJECTION, REJECTION, 1],
])('a command %s', async (_title, local, current, refreshCount) => {
  // A refresh replaces the state, as a snapshot does.
  const metadata = {
    state: stateWith(local),
    refreshCount: 0,
    refresh: (): Promise<void> => {
      metadata.refreshCount++
      metadata.state = stateWith(current)
      return Promise.resolve()
    },
  }
  expect(await checkLevel(metadata, COMMAND)).toBe(current)
  expect(metadata.refreshCount).toBe(refreshCount)
})
