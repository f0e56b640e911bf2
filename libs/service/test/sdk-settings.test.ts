import { expect, jest, test } from '@jest/globals'
import pino from 'pino'
import { readBatching, readSampler, readSpanLimits } from '../src/tracing/sdk-settings.js'

const logger = pino({ level: 'silent' })

test.each([
  [undefined, undefined, /^ParentBased\{root=AlwaysOnSampler,/],
  ['always_on', undefined, /^AlwaysOnSampler$/],
  ['always_off', undefined, /^AlwaysOffSampler$/],
  ['traceidratio', '0.25', /^TraceIdRatioBased\{0\.25\}$/],
  ['traceidratio', '7', /^TraceIdRatioBased\{1\}$/],
  ['traceidratio', 'half', /^TraceIdRatioBased\{1\}$/],
  ['parentbased_always_off', undefined, /^ParentBased\{root=AlwaysOffSampler,/],
  ['parentbased_traceidratio', '0.01', /^ParentBased\{root=TraceIdRatioBased\{0\.01\},/],
])('the sampler "%s" with the argument "%s" is %s', (name, argument, description) => {
  const env = { OTEL_TRACES_SAMPLER: name, OTEL_TRACES_SAMPLER_ARG: argument }
  expect(readSampler(env, logger).toString()).toMatch(description)
})

test('an unknown sampler causes a warning, and the default applies', () => {
  const warn = jest.spyOn(logger, 'warn')
  const env = { OTEL_TRACES_SAMPLER: 'xray' }
  expect(readSampler(env, logger).toString()).toMatch(/^ParentBased\{root=AlwaysOnSampler,/)
  expect(warn).toHaveBeenCalledWith(expect.stringContaining('OTEL_TRACES_SAMPLER=xray'))
})

test('only valid numbers become options, and a limit for spans precedes the general one', () => {
  const env = {
    OTEL_BSP_MAX_QUEUE_SIZE: '10',
    OTEL_BSP_SCHEDULE_DELAY: 'soon',
    OTEL_ATTRIBUTE_COUNT_LIMIT: '5',
    OTEL_SPAN_ATTRIBUTE_COUNT_LIMIT: '0',
    OTEL_ATTRIBUTE_VALUE_LENGTH_LIMIT: '20',
  }
  expect(readBatching(env)).toStrictEqual({ maxQueueSize: 10 })
  expect(readSpanLimits(env)).toStrictEqual({ attributeCountLimit: 0, attributeValueLengthLimit: 20 })
})
