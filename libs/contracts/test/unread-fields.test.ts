import { expect, test } from '@jest/globals'
import { API, type Operation, OPERATIONS } from '@sluice/contracts'

const params = { topic: 't' }
const parse = (operation: Operation, query: object, body?: object): unknown =>
  operation.request.parse({ params: operation.example?.params ?? {}, query, body })

const WITH_DRY_RUN = OPERATIONS.filter(({ request }) =>
  [request.query, request.bodies?.[0]?.fields].some((fields) => fields?.['dry_run'] !== undefined),
).map((operation) => [operation.path, operation] as const)
const SELECTIONS: Readonly<Record<string, object | undefined>> = {
  [API.cancelJobs.path]: { all: true },
  [API.retryJobs.path]: { all: true },
  [API.discardJobs.path]: { all: true },
  [API.promoteJobs.path]: { all: true },
  [API.deleteClients.path]: { type: 'consumer' },
}

test.each(WITH_DRY_RUN)('%s rejects a query and a body that disagree about dry_run', (path, operation) => {
  const send = (query: string, dry_run: boolean) => () =>
    parse(operation, { dry_run: query }, { ...SELECTIONS[path], dry_run })
  expect(send('true', false)).toThrow('dry_run is "true" in the query, but false in the body')
  expect(send('false', true)).toThrow('dry_run is "false" in the query, but true in the body')
  expect(send('', false)).toThrow('dry_run is "" in the query')
  expect(() => parse(operation, { dry_run: '' }, SELECTIONS[path])).toThrow('dry_run')
  expect(JSON.stringify(send('true', true)())).toMatch(/dryRun":true/i)
})

test.each<[Operation, object, object]>([
  [API.cancelJobs, { group: 'a' }, { all: true, group: 'b' }],
  [API.cancelJobs, { key: 'a' }, { key: 'b' }],
  [API.cancelJobs, { all: 'false' }, { all: true }],
  [API.cancelJobs, { states: 'delayed' }, { all: true, states: ['delayed', 'waiting'] }],
  [API.retryJobs, { filter: '{"key":"a"}' }, { filter: { key: 'b' } }],
  [API.redrive, { offset: '1' }, { offset: 2 }],
  [API.redrive, { max_messages: '1' }, { max_messages: 2 }],
  [API.deleteClients, { topic: 'a' }, { type: 'consumer', topic: 'b' }],
  [API.cancelJob, { group: 'a' }, { group: 'b' }],
])('request %# rejects a query that selects other jobs than its body', (operation, query, body) => {
  expect(() => parse(operation, query, body)).toThrow(/in the query, but .* in the body/)
})

test('a query may repeat the values of the body', () => {
  const query = { group: 'a', states: 'delayed', filter: '{"key":"a"}' }
  const body = { group: 'a', states: ['delayed'], filter: { key: 'a' } }
  expect(parse(API.cancelJobs, query, body)).toMatchObject({ group: 'a', states: ['delayed'] })
  expect(parse(API.redrive, { offset: '2' }, { offset: 2 })).toMatchObject({ only: { offset: 2 } })
})

test('a bulk request rejects a selector that it does not have', () => {
  expect(() => parse(API.redrive, { key: 'a' })).toThrow('key is in the query')
})

test.each([
  ['attempts', 'max_deliveries'],
  ['retryLimit', 'max_deliveries'],
  ['max_deliveries', 'max_deliveries'],
  ['max_retries', 'max_deliveries'],
  ['backoff', 'retry_delay_ms'],
])('a publish rejects %s, and points to %s', (name, setting) => {
  const advice = `set ${setting} in the body of POST /consumer/register`
  const publish = (query: object, body: object) => () => API.publish.request.parse({ params, query, body })
  const inBody = name === setting ? `${name} must be an integer from 1` : `(use ${setting})`
  expect(publish({}, { message: '', [name]: 0 })).toThrow(inBody)
  expect(publish({}, { messages: [{ message: '', [name]: 0 }] })).toThrow(inBody)
  expect(publish({ [name]: '0' }, { message: '' })).toThrow(advice)
  expect(() => parse(API.produce, { [name]: '0' }, { message: '' })).toThrow(advice)
  expect(() => parse(API.setSchedule, { [name]: '0' }, { cron: '@daily' })).toThrow(advice)
  expect(() => parse(API.setSchedule, {}, { cron: '@daily', [name]: 0 })).toThrow(inBody)
})

test('a priority in the query is rejected', () => {
  const problem = 'priority is in the query, where this route does not read it'
  expect(() => parse(API.produce, { priority: '1' }, { message: '' })).toThrow(problem)
  expect(() => parse(API.setSchedule, { priority: '1' }, { cron: '@daily', message: '' })).toThrow(problem)
})

test("a priority in the name of a header is rejected, but an outbox row's ticket is not", () => {
  const withHeader = (name: string) => () => {
    const messages = [{ message: 'a', headers: { [name]: null } }]
    return API.publish.request.parse({
      params: { topic: 'A' },
      body: { source: { id: 'outbox', position: 1 }, messages },
    })
  }
  expect(withHeader('sluice.priority.4')).toThrow('use the field priority')
  expect(withHeader('sluice.ticket.01234567-89ab-cdef-0123-456789abcdef')).not.toThrow()
})

test.each([API.listTopics, API.listGroups, API.listAccessKeys, API.listSources] as Operation[])(
  '$path rejects an unknown query parameter',
  ({ request }) => {
    const send = (query: object) => request.parse({ params, query })
    expect(send({ limit: '2' })).toMatchObject({ limit: 2 })
    expect(() => send({ limti: '2' })).toThrow('limti')
  },
)
