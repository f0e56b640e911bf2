import { retrySettingOf } from '@sluice/contracts'

const FLAGS = { max_deliveries: '--max-deliveries', retry_delay_ms: '--retry-delay' }

/** Says where another queue's option for retries belongs. Returns `undefined` for any other name. */
export function retryAdvice(name: string): string | undefined {
  const setting = retrySettingOf(name)
  return (
    setting &&
    `For retries, use sluice group alter ${FLAGS[setting]}, or the same flag of sluice produce or sluice schedule set`
  )
}
