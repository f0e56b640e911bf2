import { chmodSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { afterEach, beforeEach, expect, test } from '@jest/globals'
import { findProgram, foldersOf } from '../../src/peers/servers/find-program.js'

let folder: string

beforeEach(() => {
  folder = mkdtempSync(path.join(tmpdir(), 'find-program-'))
})

afterEach(() => rmSync(folder, { recursive: true }))

test('a program is found in the first folder that has it', () => {
  const file = path.join(folder, 'some-server')
  writeFileSync(file, '')
  chmodSync(file, 0o755)
  expect(findProgram('some-server', ['/no/such/folder', folder])).toBe(file)
})

test('a program that is missing, or cannot be run, is named with what to install', () => {
  writeFileSync(path.join(folder, 'some-server'), '', { mode: 0o644 })
  expect(() => findProgram('some-server', [folder], 'some-package')).toThrow(
    "some-server is not installed. Install Debian's package some-package, or put the program on PATH.",
  )
})

test('PATH is a list of folders, and may be missing', () => {
  expect(foldersOf('/usr/bin::relative:/bin')).toEqual(['/usr/bin', '/bin'])
  expect(foldersOf(undefined)).toEqual([])
})
