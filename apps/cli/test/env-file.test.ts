import { chmodSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals'
import * as fc from 'fast-check'
import { decodeText } from '@sluice/foundation'
import { loadEnvFile } from '../src/settings/env-file.js'
import { savedAs } from './saved-text.js'

let directory: string
let path: string

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'sluice-env-'))
  path = join(directory, '.env')
})

afterEach(() => rmSync(directory, { recursive: true }))

const SAMPLE = `# Größe und Ort
SLUICE_PORT=8090

export SLUICE_HOST = "0.0.0.0" # every network
\t
SLUICE_DATA_DIR='./daten/küche'
`
const SETTINGS = { SLUICE_PORT: '8090', SLUICE_HOST: '0.0.0.0', SLUICE_DATA_DIR: './daten/küche' }

/** Loads a file with these bytes into the environment. */
function load(bytes: string | Uint8Array, env: NodeJS.ProcessEnv = {}) {
  writeFileSync(path, bytes)
  return { ...loadEnvFile(path, env), env }
}

const swapped = (text: string): Buffer => Buffer.from(text, 'utf16le').swap16()

describe('a settings file', () => {
  test.each([
    ...savedAs(SAMPLE),
    ['typographic quotes', Buffer.from(SAMPLE.replaceAll(/"(.*?)"|'(.*?)'/g, '“$1$2”'))],
  ])('is read in %s', (_name, bytes) => {
    expect(load(bytes)).toEqual({ env: SETTINGS, notices: [] })
  })

  test('does not override the environment', () => {
    expect(load(SAMPLE, { SLUICE_PORT: '1' }).env).toEqual({ ...SETTINGS, SLUICE_PORT: '1' })
  })

  test('that does not exist changes nothing', () => {
    const env = {}
    expect(loadEnvFile(path, env)).toEqual({ notices: [] })
    expect(env).toEqual({})
  })

  test('names the line of each setting that has no effect', () => {
    const { notices, env } = load(
      'SLUICE_PROT=1\nsluice-host=a\nBROKER_SHOE_SIZE=43\nMY_OWN=1\nSLUICE_PORT 80\nSLUICE_LOG_LEVEL: debug\nSLUICE_PORT=2\n',
    )
    expect(notices).toEqual([
      `${path}, line 1: SLUICE_PROT is not a setting; did you mean SLUICE_PORT?`,
      `${path}, line 2: sluice-host is not a setting; did you mean SLUICE_HOST?`,
      `${path}, line 3: BROKER_SHOE_SIZE is not a Sluice setting`,
      `${path}, line 5 is ignored: write a setting as NAME=value`,
      `${path}, line 6 is ignored: write a setting as NAME=value`,
    ])
    expect(env['SLUICE_PORT']).toBe('2')
  })

  test('is loaded with warnings about misspelt names in the environment', () => {
    const { notices } = load('', {
      SLUICE_BROKERS_COUNT: '5',
      SLUICE_URL: 'http://x',
      HOST: 'x',
      SLUICE_PORT: '1',
    })
    expect(notices).toEqual([
      'The variable SLUICE_BROKERS_COUNT is not a setting; did you mean SLUICE_BROKER_COUNT?',
    ])
  })

  test('in another encoding is rejected only if that changes a value', () => {
    expect(load(Buffer.from(SAMPLE, 'latin1'))).toEqual({
      env: {},
      notices: [],
      failure: `${path}, line 6: the value of SLUICE_DATA_DIR is not valid UTF-8. Save the file as UTF-8.`,
    })
    const comment = load(Buffer.from('# Größe\nSLUICE_PORT=1\n', 'latin1'))
    expect(comment).toEqual({ env: { SLUICE_PORT: '1' }, notices: [] })
  })

  test('that is shared with another program supplies only Sluice settings', () => {
    const text =
      'DATABASE_URL=mysql://shop\nBROKER_PORT=1883\nNAME=Jos\xe9\nnot a setting\nSLUICE_PORT=8090\nSLUICE_PROT=1\n'
    writeFileSync(path, Buffer.from(text, 'latin1'))
    const env = {}
    expect(loadEnvFile(path, env, true)).toEqual({
      notices: [`${path}, line 6: SLUICE_PROT is not a setting; did you mean SLUICE_PORT?`],
    })
    expect(env).toEqual({ SLUICE_PORT: '8090', SLUICE_PROT: '1' })
  })

  test('that is shared names the broker settings that it does not supply', () => {
    writeFileSync(path, 'BROKER_COMPRESSION=off\n')
    const env = {}
    expect(loadEnvFile(path, env, true).notices).toEqual([
      expect.stringContaining('line 1: BROKER_COMPRESSION is not read'),
    ])
    expect(env).toEqual({})
  })

  test('that is a folder is ignored with a notice', () => {
    mkdirSync(path)
    expect(loadEnvFile(path, {})).toEqual({
      notices: [`${path} is a directory, so no settings were read from it`],
    })
  })

  const isRoot = process.getuid?.() === 0
  test('that cannot be read fails with an explanation', () => {
    // Root may read every file, but even root cannot read a process's memory from address 0.
    const unreadable = isRoot ? '/proc/self/mem' : path
    if (!isRoot) {
      writeFileSync(path, SAMPLE)
      chmodSync(path, 0)
    }
    expect(loadEnvFile(unreadable, {}).failure).toMatch(/^The settings in .* cannot be read: [\w ]+$/)
  })

  test('gives the same settings in whatever way it is saved', async () => {
    const name = fc.stringMatching(/^[A-Z][A-Z0-9_]{0,12}$/)
    const value = fc.stringMatching(/^[a-zäß€中0-9 :/@.?&%#=$\\-]{0,20}$/u)
    const encode = [
      (text: string) => Buffer.from(text),
      (text: string) => Buffer.from(`\ufeff${text}`),
      (text: string) => Buffer.from(`\ufeff${text}`, 'utf16le'),
      (text: string) => swapped(`\ufeff${text}`),
    ]
    await fc.assert(
      fc.property(
        fc.dictionary(name, value, { noNullPrototype: true }),
        fc.constantFrom('\n', '\r\n', '\r'),
        fc.constantFrom("'", '`'),
        fc.constantFrom(...encode),
        (settings, lineEnd, quote, encoded) => {
          const lines = Object.entries(settings).map(([key, text]) => `${key}=${quote}${text}${quote}`)
          expect(load(encoded(['# settings', ...lines, ''].join(lineEnd))).env).toEqual(settings)
        },
      ),
      { seed: 19, numRuns: 50 },
    )
  })

  test('is decoded without failing, whatever its bytes are', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 50 }), (bytes) => {
        expect(typeof decodeText(bytes)).toBe('string')
      }),
      { seed: 19 },
    )
  })
})
