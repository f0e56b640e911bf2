import { rejectUnknownOptions } from './unknown-options.js'

type Method = (this: unknown, ...given: unknown[]) => Promise<unknown>

/** Makes asynchronous methods that have no options reject any, instead of ignoring them. */
export function rejectExtraOptions<Target extends object>(
  target: Target,
  parameterCounts: NoInfer<Partial<Record<keyof Target, number>>>,
): void {
  for (const [name, count] of Object.entries(parameterCounts as Record<string, number>)) {
    const method = target[name as keyof Target] as Method
    const checked: Method = async function (...given) {
      const options = given[count]
      if (typeof options === 'object' && options !== null && !Array.isArray(options))
        rejectUnknownOptions(options, { method: `${name}()`, known: new Set(), hints: {} })
      return method.apply(this, given)
    }
    Object.defineProperty(target, name, { value: checked })
  }
}
