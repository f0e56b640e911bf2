import type { CaughtError } from '../caught-error.js'
import { type Driver, overlay, unsafeDatabase } from './driver.js'
import type { StatementGuard } from './statement-guard.js'

type Scope = (transaction: Prisma) => Promise<unknown>

interface Prisma {
  readonly $connect?: unknown
  readonly _engine?: { transaction(action: 'rollback', headers: object, info: unknown): Promise<unknown> }
  /** Its method throws an error of the engine as a PrismaClientKnownRequestError. */
  readonly _requestHandler: { handleRequestError(request: { readonly error: object }): never }
  /** Calls `action` with the engine's description of the transaction. */
  _createPrismaPromise(action: (info: unknown) => Promise<unknown>): Promise<unknown>
  $queryRawUnsafe(sql: string): Promise<unknown>
  $extends(extension: object): Prisma
  /** A transaction has this method from version 7 on. */
  $transaction?(body: Scope | readonly unknown[], options?: object): Promise<unknown>
}

interface Operation {
  readonly args: readonly unknown[] | { readonly sql?: string } | undefined
  readonly __internalParams?: { readonly transaction?: { readonly kind: string } }
  readonly query: (args: unknown) => Promise<unknown>
}

const NESTING_MAX = 100
const TRANSACTION_CLOSED = 'P2028'
/** Prisma's limits cannot be turned off, so they are set to the longest delay of a timer. */
const NO_TIMEOUTS = { maxWait: 2 ** 31 - 1, timeout: 2 ** 31 - 1 }

/**
 * Prisma is guarded by a query extension. It checks its transaction only at the start of an operation, so the remaining
 * statements of a nested write would otherwise run after the rollback.
 */
export const prisma: Driver<Prisma> = {
  matches: (handle) => typeof handle.$queryRawUnsafe === 'function',
  isPool: (handle) => handle.$connect !== undefined,
  describe: (pool) => ({ identity: pool._engine ?? pool }),
  run: (handle, sql) => handle.$queryRawUnsafe(sql),
  // Prisma batches the queries of one tick. If one fails, it skips the rest but resolves them, so a commit would lose them.
  runsScripts: () => false,
  recreateError: (transaction, caught) => Promise.resolve(requestError(transaction, caught)),
  abandon: rollBack,
  transact: (pool, guard, body) => {
    const unguarded = new Set<string>()
    const $allOperations = async ({ args, query, __internalParams }: Operation): Promise<unknown> => {
      if (__internalParams?.transaction?.kind === 'batch')
        throw unsafeDatabase("a query of the handler's transaction was passed to another Prisma transaction")
      const sql = textOf(args)
      // An extension of the application may have added a comment.
      if (![...unguarded].some((text) => sql.includes(text))) guard.admit(sql)
      return guard.track(query(args))
    }
    return pool.$extends({ query: { $allOperations } }).$transaction!(
      (transaction) =>
        body(guardNesting(transaction, guard), (sql) => {
          unguarded.add(sql)
          return transaction.$queryRawUnsafe(sql).finally(() => unguarded.delete(sql))
        }),
      NO_TIMEOUTS,
    )
  },
}

/** Has the shape of a failed raw query, except that `code` is the SQLSTATE instead of P2010. */
function requestError(transaction: Prisma, { code, message }: CaughtError): unknown {
  const cause = { kind: 'postgres', code, message, originalCode: code, originalMessage: message }
  const driverAdapterError = Object.assign(new Error(message, { cause }), { name: 'DriverAdapterError' })
  const error = {
    code,
    message: `Raw query failed. Code: \`${code}\`. Message: \`${message}\``,
    // Prisma's Rust engine reports the first two fields, and its JavaScript engine the third.
    meta: { code, message, driverAdapterError },
  }
  try {
    return transaction._requestHandler.handleRequestError({ error })
  } catch (thrown) {
    return thrown
  }
}

/** Each rollback ends one level of nesting, even if it fails. After the last one, every use of the transaction fails. */
async function rollBack(transaction: Prisma): Promise<void> {
  for (let level = 0; level < NESTING_MAX; level++) {
    try {
      await transaction._createPrismaPromise((info) => transaction._engine!.transaction('rollback', {}, info))
    } catch (error) {
      if ((error as { readonly code?: string }).code === TRANSACTION_CLOSED) return
    }
  }
}

function textOf(args: Operation['args']): string {
  const sql: unknown = Array.isArray(args) ? args[0] : args && 'sql' in args && args.sql
  return typeof sql === 'string' ? sql : ''
}

/** Prisma counts nesting levels, so a nested transaction that ended during the rollback would commit the outer one. */
function guardNesting(transaction: Prisma, guard: StatementGuard): Prisma {
  if (transaction.$transaction === undefined) return transaction
  return overlay(transaction, {
    $transaction: (body, options) =>
      guard.nest<Prisma>(
        (scope) => transaction.$transaction!(scope, options),
        async (nested) => {
          if (typeof body === 'function') return body(guardNesting(nested, guard))
          // Prisma would run an array in a separate transaction.
          const results = []
          for (const operation of body) results.push(await operation)
          return results
        },
      ),
  })
}
