import { isTransactionHandle } from './drivers.js'

/** The arguments of a method that are not ordinary options, by index. */
interface Signature {
  /** The options whose `transaction` the method joins. */
  readonly joins?: number
  /** The user's data, which may have an ordinary field named `transaction`. */
  readonly data?: number
  /** The argument, or the name of the option, that is a database object which the method checks itself. */
  readonly pool?: number | string
  /** Set if the method throws for an invalid argument, instead of returning a rejected promise. */
  readonly throws?: true
}

type Method = (this: unknown, ...given: unknown[]) => unknown

/** Makes every method of an object fail if it is given a transaction that it would ignore. */
export function guardMethods<Target extends object>(
  target: Target,
  signatures: NoInfer<Partial<Record<keyof Target, Signature>>> = {},
): Target {
  for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors(target))) {
    if (name === 'constructor' || typeof value !== 'function') continue
    const signature: Signature = signatures[name as keyof Target] ?? {}
    const guarded: Method = function (...given) {
      if (!given.some((argument, index) => isIgnored(argument, index, signature)))
        return (value as Method).apply(this, given)
      const error = transactionIgnored(name, signature)
      if (signature.throws === true) throw error
      return Promise.reject(error)
    }
    Object.defineProperty(target, name, { value: guarded })
  }
  return target
}

/** Returns whether options are a transaction, or have one under any name. */
export function hasTransaction(options: object): boolean {
  return isIgnored(options, 0, {})
}

function transactionIgnored(method: string, { joins }: Signature): TypeError {
  return new TypeError(
    joins === undefined
      ? `${method}() cannot use a transaction, and would take effect despite a rollback. Call it after the commit.`
      : `${method}() joins a transaction only if its options are { transaction }.`,
  )
}

function isIgnored(argument: unknown, index: number, { joins, data, pool }: Signature): boolean {
  if (!isObject(argument) || index === pool) return false
  if (isTransaction(argument)) return true
  const { transaction } = argument
  if (index === data) return isTransaction(transaction)
  if (transaction !== undefined && transaction !== null) return index !== joins
  for (const name in argument) if (isTransaction(argument[name]) && name !== pool) return true
  return false
}

/** An ORM's model can have the methods of a connection, but only the model has a JSON form. */
function isTransaction(value: unknown): boolean {
  return isObject(value) && isTransactionHandle(value) && !('toJSON' in value)
}

function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'function' || (typeof value === 'object' && value !== null)
}
