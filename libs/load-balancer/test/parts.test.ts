import { describe, expect, test } from '@jest/globals'
import { errors } from 'undici'
import { parseManagerAddress } from '../src/managers/address.js'
import { defectOf, isRejection, passedOnHeaders } from '../src/managers/response.js'
import { readLoadBalancerConfig } from '../src/config.js'
import { givenRequestId, RequestIds } from '../src/forwarding/request-id.js'
import { classify } from '../src/managers/upstream-failure.js'

describe('the configuration', () => {
  test('has defaults for everything', () => {
    expect(readLoadBalancerConfig({})).toMatchObject({
      host: '127.0.0.1',
      port: 8080,
      writeManagers: [{ origin: 'http://127.0.0.1:7101', label: '127.0.0.1:7101' }],
      bodyBytesMax: 16 * 1024 * 1024,
      requests: { requestTimeoutMs: 15_000, waitTimeoutMs: 45_000 },
    })
  })

  test('has longer timeouts than the managers, and accepts the same bodies', () => {
    const config = readLoadBalancerConfig({
      SLUICE_PRODUCE_TIMEOUT_MS: '60000',
      SLUICE_MESSAGE_BYTES_MAX: '8388608',
    })
    expect(config.requests.requestTimeoutMs).toBe(65_000)
    expect(config.bodyBytesMax).toBeGreaterThan(6 * 8_388_608)
  })

  test('reports every mistake at once', () => {
    const read = (): unknown =>
      readLoadBalancerConfig({
        LOAD_BALANCER_PORT: '70000',
        LOAD_BALANCER_WRITE_MANAGERS: ',',
        LOAD_BALANCER_READ_MANAGERS: 'ftp://x',
      })
    expect(read).toThrow(
      /LOAD_BALANCER_PORT.*LOAD_BALANCER_WRITE_MANAGERS: must list at least one manager address.*LOAD_BALANCER_READ_MANAGERS: "ftp:/s,
    )
  })
})

describe('the address of a manager', () => {
  test('may leave out the scheme', () => {
    expect(parseManagerAddress('localhost:7101')).toEqual({
      origin: 'http://localhost:7101',
      label: 'localhost:7101',
    })
    expect(parseManagerAddress('http://manager')).toEqual({ origin: 'http://manager', label: 'manager:80' })
  })

  test.each(['', 'http://', 'http://a/path', 'http://u:p@a', 'https://a', 'a b'])('rejects "%s"', (text) => {
    expect(() => parseManagerAddress(text)).toThrow('is not a valid manager address')
  })
})

describe('request ids', () => {
  test('are 32 hex digits and differ, also when the counter overflows', () => {
    const ids = new RequestIds(Buffer.from('0102030405060708ffffffff', 'hex'))
    expect(ids.next()).toBe('0102030405060708ffffffff00000001')
    expect(ids.next()).toBe('0102030405060708ffffffff00000002')
    for (let count = 3; count <= 600; count++)
      expect(ids.next()).toBe(`0102030405060708ffffffff${count.toString(16).padStart(8, '0')}`)
    expect(new RequestIds().next()).not.toBe(new RequestIds().next())
  })

  test('of the client are kept when they are valid', () => {
    expect(givenRequestId('A'.repeat(32))).toBe('a'.repeat(32))
    for (const text of ['a'.repeat(31), 'g'.repeat(32), '', ['a'.repeat(32)], undefined]) {
      expect(givenRequestId(text)).toBeUndefined()
    }
  })
})

describe('a response', () => {
  test('loses its hop-by-hop headers, and keeps repeated ones', () => {
    const headers = { 'set-cookie': ['a=1', 'b=2'], connection: 'close', 'content-length': '3', allow: 'GET' }
    expect(passedOnHeaders(headers)).toEqual(['set-cookie', 'a=1', 'set-cookie', 'b=2', 'allow', 'GET'])
  })

  test('is a JSON object', () => {
    expect(defectOf('application/json; charset=utf-8', Buffer.from('{"a":1}'))).toBeUndefined()
    expect(defectOf('application/problem+json', Buffer.from('{}'))).toBeUndefined()
    expect(defectOf('application/jsonp', Buffer.from('{}'))).toMatch(/not JSON/)
    expect(defectOf(undefined, Buffer.from('{}'))).toMatch(/not JSON/)
    expect(defectOf('application/json', Buffer.from('{"a":1'))).toMatch(/not a JSON object/)
  })

  test('is a rejection only if the request cannot have taken effect', () => {
    const body = (fields: object): Buffer => Buffer.from(JSON.stringify({ status: 'failure', ...fields }))
    expect(isRejection(503, body({ code: 'SHUTTING_DOWN', outcome: 'no' }))).toBe(true)
    expect(isRejection(503, body({ code: 'SHUTTING_DOWN', outcome: 'unknown' }))).toBe(false)
    expect(isRejection(503, body({ code: 'NO_QUORUM', outcome: 'no' }))).toBe(false)
    expect(isRejection(500, body({ code: 'SHUTTING_DOWN', outcome: 'no' }))).toBe(false)
  })
})

describe('an error of the HTTP client', () => {
  const at = 'a:1'

  test('before the request was sent has a known outcome', () => {
    const failure = classify(new errors.ConnectTimeoutError('slow'), at, { sent: false, responded: false })
    expect(failure).toMatchObject({ kind: 'refused', address: at })
  })

  test.each([
    [new errors.HeadersTimeoutError(), 'time-out'],
    [new errors.HeadersOverflowError(), 'broken'],
    [new errors.HTTPParserError('bad'), 'broken'],
    [new errors.ResponseExceededMaxSizeError(), 'too-large'],
    [new Error('ECONNRESET'), 'lost'],
    [new errors.InvalidArgumentError('invalid request path'), 'unsendable'],
  ])('afterwards says what happened: %s', (error, kind) => {
    expect(classify(error, at, { sent: true, responded: false }).kind).toBe(kind)
  })
})
