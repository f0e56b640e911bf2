import { afterEach, expect, test } from '@jest/globals'
import { BrokerError } from '@sluice/domain'
import { createHttpService, Metrics, relayedRequests } from '@sluice/service'
import { pino } from 'pino'

const clientsId = 'c1'.repeat(16)
const callId = 'ca'.repeat(16)

let lines: Record<string, unknown>[] = []
afterEach(() => {
  lines = []
})
const logger = pino(
  { base: null },
  { write: (line) => lines.push(JSON.parse(line) as Record<string, unknown>) },
)
const parts = () =>
  ({
    component: 'write-manager',
    logger,
    metrics: new Metrics({ component: 'write-manager', logger }),
    bodyLimitBytes: 1000,
    ready: () => true as const,
  }) as const
const fail = (): never => {
  throw new BrokerError('NO_QUORUM', 'nobody leads')
}

test.each([
  [{ 'x-request-id': clientsId }, { requestId: clientsId }],
  [
    { 'x-request-id': callId, 'x-sluice-log-id': clientsId },
    { requestId: clientsId, callId },
  ],
])('a call over HTTP is logged by the ids in %j', async (headers, ids) => {
  const app = createHttpService(parts())
  app.get('/fails', fail)
  await app.inject({ url: '/fails', headers })
  await app.close()
  expect(lines).toEqual([expect.objectContaining({ msg: 'a request failed', ...ids })])
  expect('callId' in lines[0]!).toBe('callId' in ids)
})

test.each([
  [{ requestId: clientsId, logId: clientsId }, { requestId: clientsId }],
  [
    { requestId: callId, logId: clientsId },
    { requestId: clientsId, callId },
  ],
])('a relayed call is logged by the ids in %j', async (sent, ids) => {
  const handle = relayedRequests(
    new Map([['/fails', () => Promise.resolve().then(fail)]]),
    parts(),
    () => () => undefined,
  )
  const request = {
    path: '/fails',
    attempt: 1,
    contentType: 'application/json',
    body: new Uint8Array(0),
    ...sent,
    isRetry: false,
    isClientSupplied: false,
    wantsProblem: false,
    isQuery: false,
    authorization: '',
  }
  await handle(request, { gone: false, onGone: () => undefined })
  expect(lines).toEqual([expect.objectContaining({ msg: 'a request failed', ...ids })])
  expect('callId' in lines[0]!).toBe('callId' in ids)
})
