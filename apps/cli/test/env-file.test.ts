import { chmodSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals'
import * as fc from 'fast-check'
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
  test.each(savedAs(SAMPLE))('is read in %s', (_name, bytes) => {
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

  const SECRET = '0123456789abcdef'.repeat(2)
  const OWN_LINE = 'write SLUICE_ADMIN_KEY=value, on a line of its own'

  test.each([
    ['SLUICE_ADMIN_KEY: %', OWN_LINE],
    ['SLUICE_ADMIN_KEY: %==', OWN_LINE],
    ['SLUICE_ADMIN_KEY %', OWN_LINE],
    ['SLUICE_ADMIN_KEY%=', OWN_LINE],
    ['set SLUICE_ADMIN_KEY=%', OWN_LINE],
    ['$env:SLUICE_ADMIN_KEY = "%"', OWN_LINE],
    ['  - SLUICE_ADMIN_KEY=%', OWN_LINE],
    ['"SLUICE_ADMIN_KEY": "%",', OWN_LINE],
    ['\u00a0SLUICE_ADMIN_KEY=%', OWN_LINE],
    ['SLUICE_PORT=1 SLUICE_ADMIN_KEY=%', OWN_LINE],
    ['Environment="SLUICE_ADMIN_KEY=%"', OWN_LINE],
    ['PORT=3000 # webSLUICE_ADMIN_KEY=%', OWN_LINE],
    ['# The end.SLUICE_ADMIN_KEY=%', OWN_LINE],
    ['###< symfony/mailer ###SLUICE_ADMIN_KEY=%', OWN_LINE],
    ['##########SLUICE_ADMIN_KEY=%', OWN_LINE],
    ['# MAIL_FROM="a@b.c"SLUICE_ADMIN_KEY=%', OWN_LINE],
    ['# my settingsexport SLUICE_ADMIN_KEY=%', OWN_LINE],
    ['SLUICE_ADMIN_KEY=#%', 'would be empty'],
    ['SLUICE_ADMIN_KEY=%\nSLUICE_ADMIN_KEY=', 'would be empty'],
    ['SLUICE_ADMIN KEY=%', 'has no spaces'],
    ['SLUICE_ADMINKEY=%', 'SLUICE_ADMINKEY is not a setting; did you mean SLUICE_ADMIN_KEY?'],
    ['SLUCE_ADMIN_KEY=%', 'did you mean SLUICE_ADMIN_KEY?'],
    ['sluice-admin-key: %', 'did you mean SLUICE_ADMIN_KEY?'],
    ['SLUICE_ADMINKEYS=%', 'did you mean SLUICE_ADMIN_KEY?'],
    ['SLUICE_PROT=1', 'did you mean SLUICE_PORT?'],
    ['SLUICE_TLS_PLAIN=taken', 'did you mean SLUICE_TLS_OPTIONAL?'],
    ['SLUICE_ADMIN_KEY=“%”', 'typographic quotes'],
    ['SLUICE_ADMIN_KEY = ‘%’ # new', 'typographic quotes'],
    ['SLUICE_ADMIN_KEY="%', 'is not closed'],
    ['SLUICE_PORT="1\nPASSWORD=%\nNAME="shop"', 'is not closed'],
  ])('is rejected for the line %j, whose value is not printed', (line, reason) => {
    writeFileSync(path, `SLUICE_HOST=a\n${line.replace('%', SECRET)}\n`)
    for (const isShared of [false, true]) {
      const env = {}
      const { failure } = loadEnvFile(path, env, isShared)
      expect(failure).toContain(`${path}, line 2: `)
      expect(failure).toContain(reason)
      expect(failure).not.toContain(SECRET.slice(0, 8))
      expect(env).toEqual({})
    }
  })

  test("is rejected if an earlier line's open quote swallows a setting", () => {
    writeFileSync(path, `NAME="shop\nSLUICE_ADMIN_KEY=${SECRET}\nCITY="Oslo"\n`)
    expect(loadEnvFile(path, {}, true).failure).toContain('line 2: SLUICE_ADMIN_KEY is inside the value')
  })

  test('is rejected if an open quote swallows the second assignment of a setting', () => {
    writeFileSync(path, `SLUICE_ADMIN_KEY=\nNAME="shop\nSLUICE_ADMIN_KEY=${SECRET}\nCITY="Oslo"\n`)
    expect(loadEnvFile(path, {}, true).failure).toContain('line 3: SLUICE_ADMIN_KEY is inside the value')
  })

  test.each([' ', '\t', ' \n'])('does not take the next line as the value after %j', (space) => {
    const text = `SLUICE_HOST=${space}\nSLUICE_PORT=1\nOTHER=${space}\nSLUICE_ADMIN_KEY=${SECRET}\n`
    expect(load(text).env).toEqual({ SLUICE_HOST: '', SLUICE_PORT: '1', OTHER: '', SLUICE_ADMIN_KEY: SECRET })
  })

  test.each([
    'SLUICE_KEYCLOAK_CLIENT_SECRET=x\n',
    'SLUICE_HOSTNAME_FOR_WORKERS=x\n',
    'WORKER="docker run -e SLUICE_URL=http://x image"\n',
    '\0GITCRYPT\0\u0001\n',
    'export  ',
    'export\t',
  ])('is read after %j', (start) => {
    expect(load(`${start}SLUICE_PORT=1\n`).env).toMatchObject({ SLUICE_PORT: '1' })
  })

  test.each(['APP=demo', 'SLUICE_LOG_LEVEL="info"', 'SLUICE_PORT=1', 'TOKEN=YQ=='])(
    'is rejected if a setting was appended to the line %s',
    (last) => {
      writeFileSync(path, `${last}SLUICE_ADMIN_KEY=${SECRET}\n`)
      expect(loadEnvFile(path, {}, true).failure).toContain(
        'write SLUICE_ADMIN_KEY=value, on a line of its own',
      )
    },
  )

  test('that is encrypted prevents only the start of a service', () => {
    writeFileSync(path, '\0GITCRYPT\0\u0001')
    expect(loadEnvFile(path, {}, true)).toEqual({
      notices: [],
      failureToStart: `${path} is not text. Decrypt it, or save it as UTF-8.`,
    })
  })

  test.each([
    `U2FsdGVkX1${'8/a+'.repeat(13)}Zz\nq83v7w==`,
    `$ANSIBLE_VAULT;1.1;AES256\n${'62313365'.repeat(10)}`,
    '-----BEGIN AGE ENCRYPTED FILE-----\nYWdl\n-----END AGE ENCRYPTED FILE-----',
    `SLUICE_ADMIN_KEY=\n${SECRET}`,
    `setenv SLUICE_ADMIN_KEY ${SECRET}`,
    `{"port": 1, "SLUICE_ADMIN_KEY": "${SECRET}"}`,
  ])('starts no service with the text %j', (text) => {
    writeFileSync(path, text)
    const { failureToStart, failure = failureToStart } = loadEnvFile(path, {}, true)
    expect(failure).toMatch(/, line \d/)
  })

  test.each([
    `# SLUICE_ADMIN_KEY=${SECRET}`,
    '# For example, SLUICE_ADMIN_KEY=changeme',
    '# PowerShell: $env:SLUICE_URL="http://127.0.0.1:8080"',
    'RAILS_ENV: development\nHTTP_PROXY\nset -a\n[settings]',
    `TEXT="Hello\n${SECRET}\\n${SECRET}\nbye"`,
    `JSON="{\n  \\"first\\": \\"${SECRET}\\"\n}"\nJSON=1`,
  ])('starts a service despite the text %j', (text) => {
    writeFileSync(path, text)
    expect(loadEnvFile(path, {}, true)).toEqual({ notices: [] })
  })

  test.each([
    `"encrypted:${SECRET}"`,
    '${PRODUCTION_SLUICE_ADMIN_KEY_SECRET}',
    'op://vault/sluice/admin-key',
  ])('supplies no key from the placeholder %s, unless another tool has resolved it', (value) => {
    const text = `SLUICE_ADMIN_KEY=${value}\n`
    expect(load(text)).toEqual({ env: {}, notices: [], failure: expect.stringContaining('does not resolve') })
    expect(load(text, { SLUICE_ADMIN_KEY: SECRET })).toEqual({
      env: { SLUICE_ADMIN_KEY: SECRET },
      notices: [],
    })
  })

  test('that is a broken link starts no service', () => {
    symlinkSync(`${path}.missing`, path)
    expect(loadEnvFile(path, {}, true).failureToStart).toContain('a link to a missing file')
  })

  test('in UTF-16 is rejected if UTF-8 was appended to it', () => {
    const parts = [Buffer.from('\ufeffAPP=1', 'utf16le'), Buffer.from(`SLUICE_ADMIN_KEY=${SECRET}\n`)]
    expect(load(Buffer.concat(parts)).failure).toContain('mixes two encodings')
  })

  test.each([
    'LOAD_BALANCER_TLS_CERT=arn:aws:acm:x',
    'SLUICE_JWT_SECRET=',
    'MY_SLUICE_PORT=1',
    '# MY_SLUICE_PORT=1',
    'SLUICE_ADMIN_KEY= # fill in',
    'SLUICE_ADMIN_KEY=""',
  ])('of a project may have the line %s', (line) => {
    writeFileSync(path, `${line}\n`)
    expect(loadEnvFile(path, {}, true).failure).toBeUndefined()
  })

  test("may have an application's own names, and values of several lines", () => {
    const own = ['SLUICE_TOPIC', 'SLUICE_TTL', 'SLUICE_HOME', 'SLUICE_TEST_CA_FILE', 'SLUICE_URL_2']
    const text = `${own.map((name) => `${name}=1\n`).join('')}NOTE="one\ntwo"\nOTHER: 1\nSLUICE_PORT=2 # or SLUICE_HOST=a\n`
    expect(load(text)).toEqual({
      env: { ...Object.fromEntries(own.map((name) => [name, '1'])), NOTE: 'one\ntwo', SLUICE_PORT: '2' },
      notices: [
        `${path}, line 8 is ignored: write a setting as NAME=value`,
        ...own.toSorted().map((name) => `${path}: ${name} is not a Sluice setting`),
      ],
    })
  })

  test('may set everything that .env.example lists', () => {
    const example = readFileSync(new URL('../../../.env.example', import.meta.url), 'utf8')
    expect(load(example.replaceAll(/^#(?=[A-Z])/gm, ''))).toEqual({ env: expect.anything(), notices: [] })
  })

  test.each([
    ['SLUICE_BROKERS_COUNT', 'SLUICE_BROKER_COUNT'],
    ['SLUICE_PARTITION_PATIENCE_MS', 'SLUICE_PARTITION_TIMEOUT_MS'],
    ['SLUICE_ANSWER_BYTES_MAX', 'SLUICE_RESPONSE_BYTES_MAX'],
    ['LOAD_BALANCER_ANSWER_BYTES_MAX', 'LOAD_BALANCER_RESPONSE_BYTES_MAX'],
  ])('is not loaded if the environment has %s', (name, meant) => {
    expect(load('', { [name]: '5' }).failure).toContain(`${name} is not a setting; did you mean ${meant}?`)
  })

  test('is not loaded with a switch that is now always on, in the file or in the environment', () => {
    const name = 'READ_MANAGER_TOLERATE_MAINTENANCE'
    expect(load('', { [name]: 'false' }).failure).toContain('it is always on; remove it')
    writeFileSync(path, `${name}=false\n`)
    expect(loadEnvFile(path, {}, false).failure).toContain('it is always on; remove it')
  })

  test("is loaded beside empty variables, other programs' variables and Kubernetes' service links", () => {
    const env = { SLUICE_TLS_PLAIN: '', BROKER_HOSTS: 'a', SLUICE_KAFKA_0_PORT: 'tcp://127.0.0.1:9092' }
    expect(load('', env)).toEqual({ env, notices: [] })
  })

  test('in UTF-16 without a byte-order mark is rejected', () => {
    expect(load(Buffer.from(SAMPLE, 'utf16le')).failure).toContain('not valid text. Save it as UTF-8')
  })

  test('in another encoding is rejected only if that changes a value', () => {
    expect(load(Buffer.from(SAMPLE, 'latin1'))).toEqual({
      env: {},
      notices: [],
      failure: `${path}, line 6: the value of SLUICE_DATA_DIR is not valid text. Save the file as UTF-8.`,
    })
    const comment = load(Buffer.from('# Größe\nSLUICE_PORT=1\n', 'latin1'))
    expect(comment).toEqual({ env: { SLUICE_PORT: '1' }, notices: [] })
  })

  test('that is shared with another program supplies only Sluice settings', () => {
    const text =
      'DATABASE_URL=mysql://shop\nBROKER_PORT=1883\nNAME=Jos\xe9\nnot a setting\nSLUICE_PORT=8090\nBROKER_PORTS=1\n'
    writeFileSync(path, Buffer.from(text, 'latin1'))
    const env = {}
    expect(loadEnvFile(path, env, true)).toEqual({ notices: [] })
    expect(env).toEqual({ SLUICE_PORT: '8090' })
  })

  test('that is shared names the broker settings that it does not supply', () => {
    writeFileSync(path, 'BROKER_COMPRESSION=off\n')
    const env = {}
    expect(loadEnvFile(path, env, true).notices).toEqual([
      expect.stringContaining('BROKER_COMPRESSION is not read'),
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
})
