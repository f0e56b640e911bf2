import { messageOf } from '@sluice/foundation'
import type { Tracing, TracingParts } from './tracing.js'

/**
 * Starts tracing as the standard `OTEL_…` environment variables configure it.
 * @returns undefined if they name no collector, in which case the OpenTelemetry packages are not loaded
 */
export async function openTracing(env: NodeJS.ProcessEnv, parts: TracingParts): Promise<Tracing | undefined> {
  const endpoint = env['OTEL_EXPORTER_OTLP_TRACES_ENDPOINT'] ?? env['OTEL_EXPORTER_OTLP_ENDPOINT'] ?? ''
  const isOff = env['OTEL_SDK_DISABLED']?.toLowerCase() === 'true' || env['OTEL_TRACES_EXPORTER'] === 'none'
  if (endpoint === '' || isOff) return undefined
  try {
    const { OpenTelemetry } = await import('./open-telemetry.js')
    parts.logger.info({ endpoint: withoutSecrets(endpoint) }, 'tracing is enabled')
    return new OpenTelemetry(parts)
  } catch (error) {
    // The process runs without tracing rather than failing to start.
    parts.logger.error(
      { reason: messageOf(error) },
      'tracing is disabled, because OpenTelemetry failed to start',
    )
    return undefined
  }
}

function withoutSecrets(endpoint: string): string {
  return URL.canParse(endpoint) ? new URL(endpoint).host : 'not an address'
}
