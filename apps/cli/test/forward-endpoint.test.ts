import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, test } from '@jest/globals'
import type { Message } from '@sluice/client'
import { messageOf } from '@sluice/foundation'
import { type EndpointFlags, readEndpoint } from '../src/commands/remote/forward/endpoint.js'
import { requestOf } from '../src/commands/remote/forward/request.js'
import { savedAs } from './saved-text.js'

// These tests only parse: nothing connects to a URL, or resolves its name.
const LOCAL = 'http://127.0.0.1:3000/jobs'
const SECRET = `whsec_${Buffer.alloc(32, 7).toString('base64')}`

function errorOf(flags: EndpointFlags, env: NodeJS.ProcessEnv = {}): string {
  try {
    readEndpoint(flags, env)
    return 'accepted'
  } catch (error) {
    return messageOf(error)
  }
}

describe('the endpoint', () => {
  test.each(['http://localhost/', 'http://127.8.0.1:1/', 'https://[::1]/'])('%s needs no secret', (to) => {
    expect(errorOf({ to })).toBe('accepted')
  })

  test.each(['https://example.test/', 'http://127.0.0.1.example.test/', 'http://localhost.example.test/'])(
    '%s needs a secret, an Authorization header or --unsigned',
    (to) => {
      expect(errorOf({ to, header: ['X-Key: 1'] })).toContain('could not authenticate')
      expect([
        errorOf({ to, unsigned: true }),
        errorOf({ to, header: ['authorization: Bearer 1'] }),
        errorOf({ to }, { SLUICE_FORWARD_AUTHORIZATION: 'Bearer 1' }),
        errorOf({ to }, { SLUICE_FORWARD_SECRETS: SECRET }),
      ]).toEqual(Array(4).fill('accepted'))
    },
  )

  test.each<[EndpointFlags, NodeJS.ProcessEnv, string]>([
    [{ to: '' }, {}, 'Specify'],
    [{ to: '127.0.0.1:3000?hidden' }, {}, 'http or https URL'],
    [{ to: 'ftp://127.0.0.1/hidden' }, {}, 'http or https URL'],
    [{ to: 'http://a:hidden@127.0.0.1:99999/' }, {}, 'http or https URL'],
    [{ to: 'http://127.0.0.1:0/' }, {}, 'http or https URL'],
    [{ to: `${LOCAL}\nhidden` }, {}, 'http or https URL'],
    [{ to: `${LOCAL}#hidden` }, {}, 'no fragment'],
    [{ header: ['Bearer hidden'] }, {}, 'not valid'],
    [{ header: ['X-Key:'] }, {}, 'not valid'],
    [{ header: ['X-Key: hidden\r\nX-Other: 1'] }, {}, 'not valid'],
    [{ header: ['Content-Length: 1'] }, {}, 'controls the header'],
    [{ header: ['Webhook-Id: hidden'] }, {}, 'controls the header'],
    [{ header: ['Content-Type: text/plain'] }, {}, 'needs --raw'],
    [{ header: ['Authorization: hidden'] }, { SLUICE_FORWARD_AUTHORIZATION: 'hidden' }, 'Remove one'],
    [{}, { SLUICE_FORWARD_AUTHORIZATION: 'hidden\nX-Other: 1' }, 'not valid'],
    [{}, { SLUICE_FORWARD_SECRETS: 'hidden' }, 'secret 1 must be'],
    [{}, { SLUICE_FORWARD_SECRETS: `${SECRET},whsec_hiddenAA` }, 'secret 2 must be'],
    [{}, { SLUICE_FORWARD_SECRETS: `${SECRET}!hidden` }, 'secret 1 must be'],
    [{}, { SLUICE_FORWARD_SECRETS: ',' }, 'secret 1 must be'],
    [{ contentType: 'application/json' }, {}, 'needs --raw'],
    [{ raw: true, contentType: 'json' }, {}, 'must be a media type'],
    [{ useEnvProxy: true }, { HTTP_PROXY: 'socks5://a:hidden@127.0.0.1' }, 'HTTP_PROXY must be'],
    [{ unsigned: true }, { SLUICE_FORWARD_SECRETS: SECRET }, 'cannot be combined'],
  ])('%j with %j is rejected without showing the value', (flags, env, expected) => {
    const error = errorOf({ to: LOCAL, ...flags }, env)
    expect(error).toContain(expected)
    expect(error).not.toContain('hidden')
  })

  test.each(savedAs('X-Key: from a file\n\n'))(
    "gets its headers from flags, the URL's credentials and a file in %s",
    (_name, bytes) => {
      const folder = mkdtempSync(join(tmpdir(), 'sluice-headers-'))
      try {
        const headerFile = join(folder, 'headers')
        writeFileSync(headerFile, bytes)
        const to = 'http://ada:pass%40word@127.0.0.1/?code=a%2Fbc'
        const { url, headers, secrets } = readEndpoint({ to, header: ['X-Team:shop'], headerFile }, {})
        expect(url.href).toBe('http://127.0.0.1/?code=a%2Fbc')
        const token = btoa('ada:pass@word')
        expect(headers).toEqual({ 'x-team': 'shop', 'x-key': 'from a file', authorization: `Basic ${token}` })
        expect(secrets).toEqual(expect.arrayContaining(['pass@word', token, 'a%2Fbc', 'a/bc', 'from a file']))
      } finally {
        rmSync(folder, { recursive: true })
      }
    },
  )
})

describe('a raw request', () => {
  const TRACEPARENT = `00-${'a'.repeat(32)}-${'b'.repeat(16)}-01`

  function headersOf(
    message: Partial<Message>,
    { group = 'billing', now = 0, header = [] as string[] } = {},
  ) {
    const whole = { jobId: 'orders.1:0:1', bytes: Buffer.from('é'), headers: {}, ...message } as Message
    return requestOf(whole, { endpoint: readEndpoint({ to: LOCAL, raw: true, header }, {}), group, now })
      .headers
  }

  test("has a message's media type and traceparent, and none of its other headers", () => {
    const type = 'application/cloudevents+json; charset="utf-8"'
    const headers = { 'Content-Type': type, traceparent: TRACEPARENT, host: 'other', 'webhook-id': 'own' }
    expect(headersOf({ headers })).toEqual({
      ...headersOf({}),
      'content-type': type,
      traceparent: TRACEPARENT,
    })
    expect(headersOf({ headers }, { header: ['Content-Type: text/csv'] })['content-type']).toBe('text/csv')
  })

  test.each([
    { 'content-type': 'text/plain\r\nx-injected: 1' },
    { 'content-type': 'text/plain; a="\r\nx-injected: 1"' },
    { 'content-type': 'text/plain\n' },
    { 'content-type': 'text/plaïn' },
    { 'content-type': `text/${'a'.repeat(300)}` },
    { traceparent: `${TRACEPARENT}\n` },
    { traceparent: TRACEPARENT.replaceAll('a', '0') },
  ])('is not changed by the header %j', (headers) => {
    expect(headersOf({ headers })).toEqual(headersOf({}))
  })

  test('has the media type of --content-type, unless the message names one', () => {
    const endpoint = readEndpoint({ to: LOCAL, raw: true, contentType: 'application/json' }, {})
    const typeOf = (message: Partial<Message>): string | undefined =>
      requestOf({ bytes: Buffer.from('1'), ...message } as Message, { endpoint, group: 'billing', now: 0 })
        .headers['content-type']
    expect(typeOf({ headers: {} })).toBe('application/json')
    expect(typeOf({ headers: { 'content-type': 'text/csv' } })).toBe('text/csv')
  })

  test('has a webhook-id without a dot, which depends on the group and the job, but not the attempt', () => {
    const [id, ...others] = [
      headersOf({}),
      headersOf({ deliveryCount: 2 }, { now: 5000 }),
      headersOf({}, { group: 'search' }),
      headersOf({ jobId: 'orders.1:1:1' }),
    ].map((headers) => headers['webhook-id'])
    expect(id).toMatch(/^\w+$/)
    expect(others.map((other) => other === id)).toEqual([true, false, false])
  })
})

test.each([
  ['api.example.test', '', true],
  ['api.example.test', '*', false],
  ['api.example.test', 'other.test, Example.test', false],
  ['example.test', '.example.test', false],
  ['example.test', 'ample.test', true],
  ['example.test', 'example.test:443', false],
  ['example.test', 'example.test:8443', true],
  ['127.0.0.1', '127.0.0.0/8', false],
  ['127.0.0.1', '0.1,127.0.0.2,127.0.0.1/99,::1', true],
  ['[::1]', '::1', false],
  ['[::1]:8443', '[::1]:8443', false],
])('%s with NO_PROXY=%s uses the proxy on request: %s', (host, exceptions, isProxied) => {
  const flags = { to: `https://${host}/`, unsigned: true } as const
  const env = { HTTPS_PROXY: '127.0.0.1:3128', NO_PROXY: exceptions }
  expect(readEndpoint({ ...flags, useEnvProxy: true }, env).proxy !== undefined).toBe(isProxied)
  expect(readEndpoint(flags, env).proxy).toBeUndefined()
})
