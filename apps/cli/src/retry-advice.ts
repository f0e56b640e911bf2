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

/** Returns a line to append to one of Commander's errors, or an empty string. */
export function retryFlagAdvice(error: string): string {
  const advice = retryAdvice(/unknown option '--([\w-]+)/.exec(error)?.[1] ?? '')
  return advice === undefined ? '' : `${advice}\n`
}
