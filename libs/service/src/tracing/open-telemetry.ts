import { AsyncLocalStorage } from 'node:async_hooks'
import {
  ROOT_CONTEXT,
  type Span,
  type SpanContext,
  SpanKind,
  SpanStatusCode,
  trace,
} from '@opentelemetry/api'
import { parseTraceParent, setGlobalErrorHandler, TraceState } from '@opentelemetry/core'
import { OTLPTraceExporter } from '@opentelemetry/exporter-trace-otlp-http'
import {
  defaultResource,
  detectResources,
  type Resource,
  resourceAttributesEnvDetector,
  resourceFromAttributes,
  serviceNameEnvDetector,
} from '@opentelemetry/resources'
import { BatchSpanProcessor, TracerProvider } from '@opentelemetry/sdk-trace'
import type { TraceContext } from '@sluice/contracts'
import { BUILD_VERSION, messageOf, systemClock } from '@sluice/foundation'
import { readBatching, readSampler, readSpanLimits } from './sdk-settings.js'
import type { SpanAttributes, StepOptions, TracedStep, Tracing, TracingParts } from './tracing.js'

const CLOSE_MS = 1000
/** The minimum interval between warnings about an unreachable collector. */
const COMPLAINT_MS = 60_000

/**
 * Exports spans with OTLP over HTTP. The `OTEL_…` variables configure the endpoint, headers, sampler and queue size.
 * Spans are dropped when the queue is full, so a request never waits for the collector.
 */
export class OpenTelemetry implements Tracing {
  readonly #provider: TracerProvider
  readonly #tracer
  readonly #steps = new AsyncLocalStorage<TracedStep>()
  /** Whether the name of a span ends with its topic, as the messaging conventions recommend. */
  readonly #namesTopics: boolean

  /** @param env has no empty variables */
  constructor({ component, logger }: TracingParts, env: NodeJS.ProcessEnv) {
    const optIns = (env['OTEL_SEMCONV_STABILITY_OPT_IN'] ?? '').split(',').map((name) => name.trim())
    this.#namesTopics = optIns.includes('messaging')
    let complainedAt = -Infinity
    setGlobalErrorHandler((error) => {
      const now = systemClock.monotonic()
      if (now - complainedAt < COMPLAINT_MS) return
      complainedAt = now
      const reason = error instanceof Error || typeof error === 'string' ? messageOf(error) : error.message
      logger.warn({ reason }, 'traces cannot be sent to the collector; requests are not affected')
    })
    this.#provider = new TracerProvider({
      resource: resourceOf(component),
      sampler: readSampler(env, logger),
      spanLimits: readSpanLimits(env),
      spanProcessors: [new BatchSpanProcessor({ exporter: new OTLPTraceExporter(), ...readBatching(env) })],
    })
    this.#tracer = this.#provider.getTracer('sluice', BUILD_VERSION)
  }

  get current(): TracedStep | undefined {
    return this.#steps.getStore()
  }

  begin(name: string, { parent, kind = 'SERVER', attributes = {} }: StepOptions): TracedStep | undefined {
    const cause = parent === undefined ? undefined : spanContextOf(parent)
    const context = cause === undefined ? ROOT_CONTEXT : trace.setSpanContext(ROOT_CONTEXT, cause)
    const span = this.#tracer.startSpan(name, { kind: SpanKind[kind] }, context)
    if (!span.isRecording()) return undefined
    const step = new Step(span, this.#namesTopics ? name : undefined)
    step.describe(attributes)
    return step
  }

  within<T>(step: TracedStep, run: () => Promise<T>): Promise<T> {
    return this.#steps.run(step, run)
  }

  async close(): Promise<void> {
    await Promise.race([
      this.#provider.shutdown().catch(() => undefined),
      new Promise<void>((resolve) => systemClock.setTimeout(resolve, CLOSE_MS).unref()),
    ])
  }
}

class Step implements TracedStep {
  readonly context: TraceContext
  readonly #span: Span
  readonly #namePrefix: string | undefined

  /** @param namePrefix if given, the span is renamed to this prefix and its topic once the topic is known */
  constructor(span: Span, namePrefix: string | undefined) {
    const { traceId, spanId, traceState } = span.spanContext()
    const tracestate = traceState?.serialize()
    this.#span = span
    this.#namePrefix = namePrefix
    this.context = {
      traceparent: `00-${traceId}-${spanId}-01`,
      tracestate: tracestate === '' ? undefined : tracestate,
    }
  }

  describe(attributes: SpanAttributes): void {
    this.#span.setAttributes(attributes)
    const topic = attributes['messaging.destination.name']
    if (this.#namePrefix !== undefined && topic !== undefined)
      this.#span.updateName(`${this.#namePrefix} ${topic}`)
  }

  link(contexts: readonly TraceContext[]): void {
    const valid = contexts.flatMap((context) => spanContextOf(context) ?? [])
    this.#span.addLinks(valid.map((context) => ({ context })))
  }

  end(status?: number): void {
    if (status !== undefined) this.#span.setAttribute('http.response.status_code', status)
    if (status === undefined || status >= 500) this.#span.setStatus({ code: SpanStatusCode.ERROR })
    this.#span.end()
  }
}

/** Parses a trace context. Returns undefined for an invalid `traceparent`, and drops invalid `tracestate` entries. */
function spanContextOf({ traceparent, tracestate }: TraceContext): SpanContext | undefined {
  const context = parseTraceParent(traceparent)
  if (context === null) return undefined
  return {
    ...context,
    isRemote: true,
    ...(tracestate === undefined ? {} : { traceState: new TraceState(tracestate) }),
  }
}

/** Attributes from environment variables take precedence. */
function resourceOf(component: string): Resource {
  const own = { 'service.name': 'sluice', 'service.version': BUILD_VERSION, 'sluice.component': component }
  return defaultResource()
    .merge(resourceFromAttributes(own))
    .merge(detectResources({ detectors: [resourceAttributesEnvDetector, serviceNameEnvDetector] }))
}
