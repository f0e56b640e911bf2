import { messageOf } from '@sluice/foundation'
import type { Tracing, TracingParts } from './tracing.js'

/**
 * Starts tracing as the standard `OTEL_…` environment variables configure it.
 * @returns undefined if they name no collector, in which case the OpenTelemetry packages are not loaded
 */
export async function openTracing(
  variables: NodeJS.ProcessEnv,
  parts: TracingParts,
): Promise<Tracing | undefined> {
  const env = withoutEmpty(variables)
  const endpoint = env['OTEL_EXPORTER_OTLP_TRACES_ENDPOINT'] ?? env['OTEL_EXPORTER_OTLP_ENDPOINT']
  const isOff = env['OTEL_SDK_DISABLED']?.toLowerCase() === 'true' || env['OTEL_TRACES_EXPORTER'] === 'none'
  if (endpoint === undefined || isOff) return undefined
  warnOfProtocol(env, parts)
  try {
    const { OpenTelemetry } = await import('./open-telemetry.js')
    parts.logger.info({ endpoint: withoutSecrets(endpoint) }, 'tracing is enabled')
    return new OpenTelemetry(parts, env)
  } catch (error) {
    // The process runs without tracing rather than failing to start.
    parts.logger.error(
      { reason: messageOf(error) },
      'tracing is disabled, because OpenTelemetry failed to start',
    )
    return undefined
  }
}

/** An empty variable counts as unset, as it does in the OpenTelemetry SDK. */
function withoutEmpty(env: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  return Object.fromEntries(Object.entries(env).filter(([, value = '']) => value.trim() !== ''))
}

/** Warns of a protocol that Sluice cannot use. Tracing stays on, because a collector's HTTP port also accepts JSON. */
function warnOfProtocol(env: NodeJS.ProcessEnv, { logger }: TracingParts): void {
  const name = ['OTEL_EXPORTER_OTLP_TRACES_PROTOCOL', 'OTEL_EXPORTER_OTLP_PROTOCOL'].find(
    (one) => env[one] !== undefined,
  )
  if (name === undefined || env[name] === 'http/json') return
  logger.warn(
    `${name}=${env[name]} is not supported, so traces are sent as http/json: use the collector's HTTP port, usually 4318, as the endpoint`,
  )
}

function withoutSecrets(endpoint: string): string {
  return URL.canParse(endpoint) ? new URL(endpoint).host : 'not an address'
}
