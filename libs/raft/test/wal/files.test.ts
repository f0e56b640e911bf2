import { mkdtemp, readFile, readlink, readdir, rename, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals'
import { nodeFiles, type WalFile, writeDurably } from '../../src/wal/files.js'

const bytes = Buffer.from('a batch')

describe('a durable write', () => {
  let directory: string

  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'raft-files-'))
  })

  afterEach(async () => {
    await rm(directory, { recursive: true })
  })

  test('reaches a file that was renamed since it was opened, and leaves nothing open', async () => {
    const file = await nodeFiles.open(join(directory, 'spare'), 'create')
    await rename(join(directory, 'spare'), join(directory, 'segment'))
    await writeDurably(file, bytes, 3)
    await writeDurably(file, bytes, 3 + bytes.length)
    await file.close()
    expect(await readFile(join(directory, 'segment'))).toEqual(Buffer.concat([Buffer.alloc(3), bytes, bytes]))
    expect(await readdir(directory)).toEqual(['segment'])
    if (process.platform === 'linux') expect(await openFilesIn(directory)).toEqual([])
  })

  test('is a write and a sync, in this order, where there is nothing better', async () => {
    const steps: string[] = []
    const file: WalFile = {
      write: (part) => {
        steps.push(`write ${part.length}`)
        return Promise.resolve(Math.min(4, part.length))
      },
      sync: () => {
        steps.push('sync')
        return Promise.resolve()
      },
      read: () => Promise.resolve(0),
      size: () => Promise.resolve(0),
      close: () => Promise.resolve(),
    }
    await writeDurably(file, bytes, 0)
    expect(steps).toEqual(['write 7', 'write 3', 'sync'])
  })

  test('continues after a short write', async () => {
    const path = join(directory, 'segment')
    const file = await nodeFiles.open(path, 'create')
    file.writeThrough = (part, position) => file.write(part.subarray(0, 3), position)
    await writeDurably(file, bytes, 2)
    await file.close()
    expect(await readFile(path)).toEqual(Buffer.concat([Buffer.alloc(2), bytes]))
  })
})

async function openFilesIn(directory: string): Promise<readonly string[]> {
  const names = await readdir('/proc/self/fd')
  const paths = await Promise.all(names.map((name) => readlink(`/proc/self/fd/${name}`).catch(() => '')))
  return paths.filter((path) => path.startsWith(directory))
}
