import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, describe, expect, test } from '@jest/globals'
import { ClusterSecrets } from '@sluice/rpc'
import {
  challengerOf,
  createHttpService,
  createLogger,
  EnvReader,
  fetchWithProof,
  Metrics,
  readCredentials,
  requireProof,
} from '@sluice/service'

const closing: (() => unknown)[] = []

afterEach(async () => {
  for (const close of closing.splice(0)) await close()
})

const SECRET = 'the-secret-of-this-cluster'
const OTHER = 'the-secret-of-another-cluster'

/** A server with a secret. @returns its address */
async function serve(secrets = SECRET, intercept?: (request: IncomingMessage) => void): Promise<string> {
  const logger = createLogger({ component: 'test', level: 'fatal' })
  const app = createHttpService({
    component: 'broker',
    logger,
    metrics: new Metrics({ component: 'broker', logger }),
    bodyLimitBytes: 1000,
    ready: () => true,
  })
  requireProof(app, { secrets: ClusterSecrets.parse(secrets) }, { clusterId: () => 'a "cluster"' })
  app.get('/status', (request) => ({ query: request.query }))
  app.post('/verify', (request) => ({ got: request.body }))
  app.get('/follower', (_request, reply) => reply.code(421).send({ code: 'NOT_LEADER' }))
  if (intercept !== undefined) app.server.prependListener('request', intercept)
  closing.push(() => app.close())
  return app.listen({ host: '127.0.0.1', port: 0 })
}

const knowing =
  (secrets: string) =>
  (url: string, init: Parameters<typeof fetchWithProof>[1] = {}) =>
    fetchWithProof(url, init, { secrets: ClusterSecrets.parse(secrets) })

describe('a server with a cluster secret', () => {
  test('serves a client that knows the current or the previous secret', async () => {
    const url = await serve(`${SECRET},${OTHER}`)
    for (const secret of [SECRET, OTHER]) {
      expect(await (await knowing(secret)(`${url}/status?a=1`)).json()).toEqual({ query: { a: '1' } })
      const init = { method: 'POST', body: '{"b":2}', headers: { 'content-type': 'application/json' } }
      expect(await (await knowing(secret)(`${url}/verify`, init)).json()).toEqual({ got: { b: 2 } })
    }
  })

  test('returns NOT_LEADER with its headers to a client that knows the secret', async () => {
    const response = await knowing(SECRET)(`${await serve()}/follower`)
    expect([response.status, await response.json()]).toEqual([421, { code: 'NOT_LEADER' }])
    expect(response.headers.get('date')).toContain('GMT')
  })

  test.each(['/status', '/verify', '/no/such/path'])('rejects other clients at %s', async (path) => {
    const url = (await serve()) + path
    for (const send of [fetch, knowing(OTHER), knowing('none')]) {
      const response = await send(url)
      expect(response.status).toBe(401)
      expect(challengerOf(response)).toBe('a "cluster"')
      expect(await response.json()).toMatchObject({ code: 'CLUSTER_SECRET_REQUIRED', outcome: 'no' })
    }
  })

  test('takes a proof once, for the call that it was made for', async () => {
    const sent: string[] = []
    const url = await serve(SECRET, (request) => {
      sent.push(request.headers.authorization ?? '')
      // The proof of the first call is used for another one before it arrives.
      if (sent.length === 2) request.url = '/verify'
    })
    expect((await knowing(SECRET)(`${url}/status`)).status).toBe(401)
    expect((await knowing(SECRET)(`${url}/status`)).status).toBe(200)
    const authorization = sent.at(-1)!
    expect(authorization).toContain('proof=')
    expect((await fetch(`${url}/status`, { headers: { authorization } })).status).toBe(401)
    expect(sent.join()).not.toContain(SECRET)
  })

  test('serves health checks to every client', async () => {
    const url = await serve()
    for (const path of ['/health/live', '/health/ready']) expect((await fetch(url + path)).status).toBe(200)
  })

  test('serves every client while processes without a secret are accepted', async () => {
    expect((await fetch(`${await serve(`${SECRET},none`)}/status`)).status).toBe(200)
  })
})

describe('the settings', () => {
  const read = (env: NodeJS.ProcessEnv): ClusterSecrets => {
    const reader = new EnvReader(env)
    const { secrets } = readCredentials(reader)
    reader.finish()
    return secrets
  }
  const fileWith = (text: string): string => {
    const directory = mkdtempSync(join(tmpdir(), 'sluice-secret-'))
    closing.push(() => rmSync(directory, { recursive: true }))
    writeFileSync(join(directory, 'secret'), text)
    return join(directory, 'secret')
  }

  test('name a secret, the file that holds it, or none', () => {
    const proof = ClusterSecrets.parse(SECRET).prove('x')
    expect(read({ SLUICE_CLUSTER_SECRET: SECRET }).prove('x')).toBe(proof)
    expect(read({ SLUICE_CLUSTER_SECRET_FILE: fileWith(`${SECRET}\n`) }).prove('x')).toBe(proof)
    expect(read({})).toMatchObject({ isSet: false, acceptsNone: true })
  })

  test('that are invalid are rejected without quoting a secret', () => {
    for (const env of [
      { SLUICE_CLUSTER_SECRET: SECRET, SLUICE_CLUSTER_SECRET_FILE: fileWith(SECRET) },
      { SLUICE_CLUSTER_SECRET: `${SECRET},hidden` },
      { SLUICE_CLUSTER_SECRET_FILE: fileWith('hidden') },
      { SLUICE_CLUSTER_SECRET_FILE: '/no/such/file' },
    ]) {
      expect(() => read(env)).toThrow(/SLUICE_CLUSTER_SECRET/)
      expect(() => read(env)).not.toThrow(/hidden|the-secret/)
    }
  })
})
