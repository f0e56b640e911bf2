import { AsyncLocalStorage } from 'node:async_hooks'
import { type Link, ROOT_CONTEXT, type Span, SpanKind, SpanStatusCode, trace } from '@opentelemetry/api'
import { parseTraceParent, setGlobalErrorHandler } from '@opentelemetry/core'
import { OTLPTraceExporter } from '@opentelemetry/exporter-trace-otlp-http'
import {
  defaultResource,
  detectResources,
  envDetector,
  type Resource,
  resourceFromAttributes,
} from '@opentelemetry/resources'
import { BasicTracerProvider, BatchSpanProcessor } from '@opentelemetry/sdk-trace-base'
import { BUILD_VERSION, messageOf, systemClock } from '@sluice/foundation'
import type { StepOptions, TracedStep, Tracing, TracingParts } from './tracing.js'

const CLOSE_MS = 1000
/** The minimum interval between warnings about an unreachable OpenTelemetry collector, in milliseconds. */
const COMPLAINT_MS = 60_000

/**
 * Exports spans with OTLP over HTTP. The `OTEL_…` variables configure the endpoint, headers, sampler and queue size.
 * Spans are dropped when the queue is full, so a request never waits for the collector.
 */
export class OpenTelemetry implements Tracing {
  readonly #provider: BasicTracerProvider
  readonly #tracer
  readonly #steps = new AsyncLocalStorage<TracedStep>()

  constructor({ component, logger }: TracingParts) {
    let complainedAt = -Infinity
    setGlobalErrorHandler((error) => {
      const now = systemClock.monotonic()
      if (now - complainedAt < COMPLAINT_MS) return
      complainedAt = now
      const reason = error instanceof Error || typeof error === 'string' ? messageOf(error) : error.message
      logger.warn({ reason }, 'traces cannot be sent to the collector; requests are not affected')
    })
    this.#provider = new BasicTracerProvider({
      resource: resourceOf(component),
      spanProcessors: [new BatchSpanProcessor(new OTLPTraceExporter())],
    })
    this.#tracer = this.#provider.getTracer('sluice', BUILD_VERSION)
  }

  get current(): TracedStep | undefined {
    return this.#steps.getStore()
  }

  begin(name: string, { parent = '', attributes = {} }: StepOptions): TracedStep | undefined {
    const cause = parseTraceParent(parent)
    const context =
      cause === null ? ROOT_CONTEXT : trace.setSpanContext(ROOT_CONTEXT, { ...cause, isRemote: true })
    const span = this.#tracer.startSpan(name, { kind: SpanKind.SERVER, attributes }, context)
    return span.isRecording() ? new Step(span) : undefined
  }

  within<T>(step: TracedStep, run: () => Promise<T>): Promise<T> {
    return this.#steps.run(step, run)
  }

  async close(): Promise<void> {
    await Promise.race([
      this.#provider.shutdown().catch(() => undefined),
      new Promise((resolve) => setTimeout(resolve, CLOSE_MS).unref()),
    ])
  }
}

class Step implements TracedStep {
  readonly traceparent: string
  readonly #span: Span

  constructor(span: Span) {
    const { traceId, spanId } = span.spanContext()
    this.#span = span
    this.traceparent = `00-${traceId}-${spanId}-01`
  }

  link(traceparents: readonly string[]): void {
    this.#span.addLinks(traceparents.flatMap(linkTo))
  }

  end(status?: number): void {
    if (status !== undefined) this.#span.setAttribute('http.response.status_code', status)
    if (status === undefined || status >= 500) this.#span.setStatus({ code: SpanStatusCode.ERROR })
    this.#span.end()
  }
}

function linkTo(traceparent: string): readonly Link[] {
  const context = parseTraceParent(traceparent)
  return context === null ? [] : [{ context }]
}

/**
 * Builds the OpenTelemetry resource attributes, such as the service name. Attributes from environment variables take
 * precedence.
 */
function resourceOf(component: string): Resource {
  const own = { 'service.name': 'sluice', 'service.version': BUILD_VERSION, 'sluice.component': component }
  return defaultResource()
    .merge(resourceFromAttributes(own))
    .merge(detectResources({ detectors: [envDetector] }))
}
