import { afterEach, expect, test } from '@jest/globals'
import { BrokerError } from '@sluice/domain'
import { countRequests, createHttpService, createLogger, Histogram, Metrics } from '@sluice/service'

const logger = createLogger({ component: 'test', level: 'fatal' })
const opened: { close(): Promise<unknown> }[] = []

afterEach(async () => {
  for (const app of opened.splice(0)) await app.close()
})

function service() {
  const metrics = new Metrics({ component: 'broker', logger })
  const app = createHttpService({
    component: 'broker',
    logger,
    metrics,
    bodyLimitBytes: 1000,
    ready: () => true,
  })
  opened.push(app)
  countRequests(app, metrics)
  app.get('/topics/:topic', () => ({ status: 'success' }))
  app.post('/topics', () => {
    throw new BrokerError('OVERLOADED', 'too much')
  })
  return { app, metrics }
}

test('a histogram counts each value in the first bucket that holds it, and in all behind that', async () => {
  const metrics = new Metrics({ component: 'broker', logger })
  const histogram = new Histogram([1, 5])
  for (const value of [0.5, 1, 3, 9]) histogram.observe(value)
  metrics.histogram('sluice_sizes', 'Sizes', () => [[{ of: 'a "b"' }, histogram]])
  const lines = (await metrics.text()).split('\n').filter((line) => line.includes('sluice_sizes'))
  expect(lines).toEqual([
    '# HELP sluice_sizes Sizes',
    '# TYPE sluice_sizes histogram',
    'sluice_sizes_bucket{of="a \\"b\\"",le="1",component="broker"} 2',
    'sluice_sizes_bucket{of="a \\"b\\"",le="5",component="broker"} 3',
    'sluice_sizes_bucket{of="a \\"b\\"",le="+Inf",component="broker"} 4',
    'sluice_sizes_sum{of="a \\"b\\"",component="broker"} 13.5',
    'sluice_sizes_count{of="a \\"b\\"",component="broker"} 4',
  ])
})

test('a value that cannot be read is left out, and the others are told', async () => {
  const metrics = new Metrics({ component: 'broker', logger })
  metrics.gauge('sluice_disk', 'Disk', () => Promise.reject(new Error('no disk')))
  metrics.gauge('sluice_other', 'Other', () => 7)
  const text = await metrics.text()
  expect(text).not.toMatch(/^sluice_disk/m)
  expect(text).toContain('sluice_other{component="broker"} 7')
})

test('two services in one process serve separate metrics', async () => {
  const [one, other] = [service(), service()]
  await one.app.inject('/topics/orders')
  const { headers, payload } = await other.app.inject('/metrics')
  expect(headers['content-type']).toBe('text/plain; version=0.0.4; charset=utf-8')
  expect(payload).toMatch(
    /^sluice_build_info\{version="[^"]+",node_version="v[^"]+",component="broker"\} 1$/m,
  )
  expect(payload).toMatch(/^sluice_open_connections\{component="broker"\} 0$/m)
  expect(payload).not.toContain('getTopic')
  expect((await one.app.inject('/metrics')).payload).toContain('getTopic')
})

test('requests are counted by operation, outcome and error code, whatever their paths hold', async () => {
  const { app } = service()
  for (const topic of ['a', 'b', 'c']) await app.inject(`/topics/${topic}`)
  await app.inject({ method: 'POST', url: '/topics' })
  await app.inject('/nothing/here')
  await app.inject('/health/live')
  const { payload } = await app.inject('/metrics')
  const counted = payload
    .split('\n')
    .filter((line) => /^sluice_request_\w*(count|total)\{.* [1-9]/.test(line))
  expect(counted).toEqual([
    'sluice_request_duration_seconds_count{operation="getTopic",outcome="success",component="broker"} 3',
    'sluice_request_duration_seconds_count{operation="createTopic",outcome="failed",component="broker"} 1',
    'sluice_request_duration_seconds_count{operation="other",outcome="refused",component="broker"} 1',
    'sluice_request_failures_total{operation="createTopic",code="OVERLOADED",component="broker"} 1',
  ])
})

test("every service of a process exports Node's default metrics, on each scrape", async () => {
  const [one, other] = [service(), service()]
  for (const { app } of [one, other, one]) {
    const { payload } = await app.inject('/metrics')
    for (const name of [
      'process_cpu_seconds_total',
      'process_resident_memory_bytes',
      'nodejs_heap_size_used_bytes',
    ])
      expect(payload).toMatch(new RegExp(`^${name}\\{component="broker"\\} \\d`, 'm'))
    expect(payload).toContain('# TYPE nodejs_gc_duration_seconds histogram')
    expect(payload.match(/(?<=# TYPE )nodejs_eventloop\w+/g)).toEqual(['nodejs_eventloop_lag_seconds'])
  }
})
