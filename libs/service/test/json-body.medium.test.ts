import { afterAll, describe, expect, test } from '@jest/globals'
import { createHttpService, createLogger, Metrics } from '@sluice/service'
import * as fc from 'fast-check'

const logger = createLogger({ component: 'test', level: 'fatal' })
const app = createHttpService({
  component: 'write-manager',
  logger,
  metrics: new Metrics({ component: 'write-manager', logger }),
  bodyLimitBytes: 1_000_000,
  ready: () => true,
})
app.post('/echo', (request) => ({ got: request.body ?? null }))

afterAll(() => app.close())

interface Reply {
  readonly status: number
  readonly body: Record<string, unknown>
}

async function echo(payload: string | Buffer, headers: Record<string, string> = {}): Promise<Reply> {
  const response = await app.inject({
    method: 'POST',
    url: '/echo',
    payload,
    headers: { 'content-type': 'application/json', ...headers },
  })
  return { status: response.statusCode, body: response.json<Record<string, unknown>>() }
}

const charset = (name: string): Record<string, string> => ({
  'content-type': `application/json; charset=${name}`,
})
const TEXT = '{"key":"Müller"}'

describe('text that cannot be stored unchanged is rejected', () => {
  test('in another charset, whether the client says so or not', async () => {
    const bytes = Buffer.from(TEXT, 'latin1')
    expect(await echo(bytes)).toMatchObject({ status: 400, body: { code: 'MALFORMED_JSON' } })
    for (const name of ['iso-8859-1', '"windows-1252"', 'us-ascii'])
      expect(await echo(bytes, charset(name))).toMatchObject({
        status: 415,
        body: { code: 'UNSUPPORTED_MEDIA_TYPE', outcome: 'no' },
      })
    expect(await echo(Buffer.from(TEXT, 'utf16le'), charset('utf-16le'))).toMatchObject({ status: 415 })
    expect(await echo(Buffer.from('{"a":1}', 'utf16le'), charset('utf-16le'))).toMatchObject({ status: 415 })
  })

  test.each([
    ['{"message":"hello \\ud83d"}', 'message'],
    ['{"message":"\\ude00"}', 'message'],
    ['{"message":"\\ude00\\ud83d"}', 'message'],
    // A backslash, the letters ud83d, and half a character.
    ['{"message":"\\\\ud83d\\ude00"}', 'message'],
    ['{"messages":["a",{"key":"\\uD83D"}]}', 'messages[1].key'],
    ['{"headers":{"a\\ud83d":"1"}}', 'headers.a\ud83d'],
  ])('half a character: %s', async (text, field) => {
    expect(await echo(text)).toMatchObject({ status: 400, body: { code: 'INVALID_REQUEST', field } })
  })

  test('half a character in a nested value', async () => {
    expect(await echo('[[["\\ud83d"]]]')).toMatchObject({ status: 400, body: { field: '[0][0][0]' } })
  })

  test('a packed body', async () => {
    expect(await echo(TEXT, { 'content-encoding': 'gzip' })).toMatchObject({ status: 415 })
  })
})

describe('text is taken as it was written', () => {
  test('in UTF-8, with a byte-order mark and under any spelling of the charset', async () => {
    for (const headers of [
      {},
      charset('utf-8'),
      charset('UTF8'),
      charset('"utf-8"'),
      { 'content-encoding': 'identity' },
    ])
      for (const text of [TEXT, `\ufeff${TEXT}`])
        expect(await echo(text, headers)).toEqual({ status: 200, body: { got: { key: 'Müller' } } })
  })

  test('in ASCII, which is the same in the charset that a client names', async () => {
    expect(await echo('{"key":"a"}', charset('iso-8859-1'))).toMatchObject({ body: { got: { key: 'a' } } })
  })

  test('whatever it is, written out or escaped', async () => {
    const written = fc.string({ unit: 'binary', maxLength: 40 })
    await fc.assert(
      fc.property(fc.dictionary(written, written, { noNullPrototype: true }), async (headers) => {
        const plain = JSON.stringify({ headers })
        const escaped = plain.replace(
          /[^ -~]/g,
          (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`,
        )
        for (const text of [plain, escaped])
          expect(await echo(text)).toEqual({ status: 200, body: { got: { headers } } })
      }),
      { seed: 7, numRuns: 200 },
    )
  })
})

describe('structure is limited before parsing', () => {
  const nested = (depth: number, inner = '1'): string => '['.repeat(depth) + inner + ']'.repeat(depth)
  const tooDeep = {
    status: 400,
    body: { code: 'INVALID_REQUEST', message: expect.stringContaining('nested') },
  }

  test.each([
    ['arrays', nested(20_000)],
    ['objects', `${'{"a":'.repeat(65)}1${'}'.repeat(65)}`],
    // The parser would call this one malformed.
    ['arrays that are never closed', '['.repeat(65)],
  ])('deeply nested %s are rejected', async (_name, text) => {
    expect(await echo(text)).toMatchObject(tooDeep)
  })

  test('no string hides nesting, and no string counts as nesting', async () => {
    const awkward = fc.string({
      unit: fc.constantFrom('"', '\\', '[', ']', '{', '}', 'a', 'ü'),
      maxLength: 12,
    })
    await fc.assert(
      fc.property(awkward, async (string) => {
        const literal = JSON.stringify(string)
        const withDepth = (depth: number): string => `[${literal},${nested(depth - 1, literal)}]`
        expect(await echo(withDepth(64))).toMatchObject({ status: 200 })
        expect(await echo(withDepth(65))).toMatchObject(tooDeep)
      }),
      { seed: 7, numRuns: 200 },
    )
  })

  test('a string may have any number of escapes, and need not end', async () => {
    const literal = JSON.stringify('"['.repeat(100_000))
    expect((await echo(nested(64, literal))).status).toBe(200)
    expect(await echo(`[${literal},${nested(64)}]`)).toMatchObject(tooDeep)
    expect(await echo(`${literal.slice(0, -1)}\\`)).toMatchObject({ body: { code: 'MALFORMED_JSON' } })
  })

  test('the number of arrays and objects is limited too', async () => {
    const list = (count: number): string => JSON.stringify(Array.from({ length: count }, () => ({})))
    expect((await echo(list(99_999))).status).toBe(200)
    expect((await echo(list(100_000))).status).toBe(400)
  })
})

test.each([
  ['POST', '/nowhere', 404],
  ['POST', '/health/live', 405],
  ['GET', '/health/live', 413],
] as const)('%s %s needs no key, and so does not parse a large body', async (method, url, status) => {
  const headers = { 'content-type': 'application/json' }
  const response = await app.inject({ method, url, headers, payload: 'not JSON'.repeat(1000) })
  expect(response.statusCode).toBe(status)
})
