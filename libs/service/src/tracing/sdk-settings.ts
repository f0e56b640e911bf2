/**
 * Reads the standard variables of OpenTelemetry's trace SDK, which does not read them itself. As its specification
 * requires, the default replaces an invalid value.
 */
import {
  AlwaysOffSampler,
  AlwaysOnSampler,
  type BatchSpanProcessorOptions,
  ParentBasedSampler,
  type Sampler,
  type SpanLimits,
  TraceIdRatioBasedSampler,
} from '@opentelemetry/sdk-trace'
import type { TracingParts } from './tracing.js'

const PARENT_BASED = 'parentbased_'
const SAMPLERS = new Map<string, (env: NodeJS.ProcessEnv) => Sampler>([
  ['always_on', () => new AlwaysOnSampler()],
  ['always_off', () => new AlwaysOffSampler()],
  ['traceidratio', (env) => new TraceIdRatioBasedSampler(readRatio(env))],
])

export function readSampler(env: NodeJS.ProcessEnv, logger: TracingParts['logger']): Sampler {
  const name = env['OTEL_TRACES_SAMPLER'] ?? `${PARENT_BASED}always_on`
  const isParentBased = name.startsWith(PARENT_BASED)
  const root = SAMPLERS.get(isParentBased ? name.slice(PARENT_BASED.length) : name)?.(env)
  if (root !== undefined) return isParentBased ? new ParentBasedSampler({ root }) : root
  logger.warn(`OTEL_TRACES_SAMPLER=${name} is not supported, so ${PARENT_BASED}always_on applies`)
  return new ParentBasedSampler({ root: new AlwaysOnSampler() })
}

export function readBatching(env: NodeJS.ProcessEnv): Omit<BatchSpanProcessorOptions, 'exporter'> {
  return readNumbers(env, {
    maxQueueSize: ['OTEL_BSP_MAX_QUEUE_SIZE'],
    maxExportBatchSize: ['OTEL_BSP_MAX_EXPORT_BATCH_SIZE'],
    scheduledDelayMillis: ['OTEL_BSP_SCHEDULE_DELAY'],
    exportTimeoutMillis: ['OTEL_BSP_EXPORT_TIMEOUT'],
  })
}

/** Omits the limits on events and on the attributes of links, because Sluice records neither. */
export function readSpanLimits(env: NodeJS.ProcessEnv): SpanLimits {
  return readNumbers(env, {
    attributeCountLimit: ['OTEL_SPAN_ATTRIBUTE_COUNT_LIMIT', 'OTEL_ATTRIBUTE_COUNT_LIMIT'],
    attributeValueLengthLimit: [
      'OTEL_SPAN_ATTRIBUTE_VALUE_LENGTH_LIMIT',
      'OTEL_ATTRIBUTE_VALUE_LENGTH_LIMIT',
    ],
    linkCountLimit: ['OTEL_SPAN_LINK_COUNT_LIMIT'],
  })
}

function readRatio(env: NodeJS.ProcessEnv): number {
  const ratio = Number(env['OTEL_TRACES_SAMPLER_ARG'])
  return ratio >= 0 && ratio <= 1 ? ratio : 1
}

/** Gives each option the number in the first of its variables that has one. */
function readNumbers<Option extends string>(
  env: NodeJS.ProcessEnv,
  variables: Readonly<Record<Option, readonly string[]>>,
): Partial<Record<Option, number>> {
  const numbers: Partial<Record<Option, number>> = {}
  for (const option in variables) {
    const number = variables[option].map((name) => Number(env[name])).find((one) => one >= 0)
    if (number !== undefined) numbers[option] = number
  }
  return numbers
}
