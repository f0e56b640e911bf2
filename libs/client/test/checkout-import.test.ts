import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { expect, test } from '@jest/globals'
import { eventually } from '@sluice/foundation/testing'

const ROOT = fileURLToPath(new URL('../../..', import.meta.url))
const PACKING_MS = 60_000

test('a script in the root of a built checkout can import `sluice`, as the README says', async () => {
  const script = `import('sluice').then(({ Sluice }) => console.log(typeof Sluice))`
  // If the slow tests run at the same time, their `npm pack` deletes and rebuilds the imported file.
  await eventually(async () => {
    const output = await promisify(execFile)(process.execPath, ['-e', script], { cwd: ROOT })
    expect(output).toEqual({ stdout: 'function\n', stderr: '' })
  }, PACKING_MS)
})
