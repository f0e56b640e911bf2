import { execFile } from 'node:child_process'
import { mkdtemp, readdir, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, test } from '@jest/globals'

const PROGRAM = `
  import { closeSync, openSync } from 'node:fs'
  import { writeDurably } from '@sluice/foundation'
  import { nodeFiles } from '${new URL('../../dist/wal/files.js', import.meta.url).href}'
  const directory = process.argv[1]
  const taken = []
  try {
    for (;;) taken.push(openSync('/dev/null', 'r'))
  } catch {}
  setTimeout(() => taken.forEach((file) => closeSync(file)), 300)
  await Promise.all([
    nodeFiles.open(directory + '/segment', 'create').then((file) => file.close()),
    nodeFiles.list(directory),
    nodeFiles.syncDirectory(directory),
    writeDurably(directory + '/mark', ''),
  ])`

test('the files of the log wait for a free descriptor, instead of failing with EMFILE', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'descriptors-'))
  try {
    const command = 'ulimit -n 256 && exec "$0" --input-type=module --eval "$1" "$2"'
    await promisify(execFile)('sh', ['-c', command, process.execPath, PROGRAM, directory])
    expect((await readdir(directory)).sort()).toEqual(['mark', 'segment'])
  } finally {
    await rm(directory, { recursive: true })
  }
})
