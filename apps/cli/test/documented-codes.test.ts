import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, test } from '@jest/globals'

const root = fileURLToPath(new URL('../../..', import.meta.url))
const reference = readFileSync(join(root, 'docs/reference/error-codes.md'), 'utf8')
const listed = new Set(Array.from(reference.matchAll(/^\| `([A-Z_]+)` /gm), ([, code]) => code!))

/** Every other string of capitals in a library counts as a code, however it reaches an error or a warning. */
const NOT_CODES = {
  http: 'CONNECT DELETE GET PATCH POST PUT',
  sql: 'BEGIN COMMIT EXECUTE NULL PUBLIC ROLLBACK SELECT USAGE',
  system:
    'EAI_AGAIN ECONNREFUSED EHOSTUNREACH ENETUNREACH ENOTFOUND SC_CLK_TCK SC_PAGE_SIZE SIGTERM SIGURG UND_ERR_CONNECT_TIMEOUT',
  settings: 'CONN_HEALTH_CHECKS DJANGO_SETTINGS_MODULE MIRROR NAME SLUICE_KEY SLUICE_TEST_PACKAGE TEST',
  placeholders: 'ADDRESS COUNT NAMES PORT SECONDS SIZE',
}
const notCodes = new Set(Object.values(NOT_CODES).flatMap((words) => words.split(' ')))

function sourcesIn(folder: string): string[] {
  return readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' })
    .filter((file) => /\.(?:ts|py|mjs)$/.test(file))
    .map((file) => readFileSync(join(root, folder, file), 'utf8'))
}

function matchesIn(sources: readonly string[], pattern: RegExp): string[] {
  return [...new Set(sources.flatMap((source) => Array.from(source.matchAll(pattern), ([, code]) => code!)))]
}

test.each([
  { folder: 'libs/client/src', examples: ['QUEUE_FULL', 'SLUICE_OWN_RESULT'] },
  { folder: 'clients/python/src', examples: ['HANDLER_HUNG', 'START_FAILED'] },
])('the reference lists every error and warning code in $folder', ({ folder, examples }) => {
  const codes = matchesIn(sourcesIn(folder), /['"]([A-Z][A-Z_]{3,})['"]/g)
  expect(codes).toEqual(expect.arrayContaining(examples))
  expect(codes.filter((code) => !listed.has(code) && !notCodes.has(code))).toEqual([])
})

test('the reference lists every warning of the cluster, with the prefix that the Node library adds', () => {
  const sources = ['libs/read-manager/src', 'libs/write-manager/src']
    .flatMap(sourcesIn)
    .filter((source) => /warning/i.test(source))
  const codes = matchesIn(sources, /\bcode: '([A-Z_]+)',\s+message\b/g)
  expect(codes).toEqual(expect.arrayContaining(['DEDUP_GROUP_NOT_FOUND', 'JOBS_RERUN']))
  expect(codes.filter((code) => !listed.has(`SLUICE_${code}`))).toEqual([])
})
