import { ManagerHeader } from '@sluice/contracts'
import { delay, networkReason, systemClock } from '@sluice/foundation'
import { EnvReader, fetchDirectly, managerPass, readCredentials } from '@sluice/service'
import { adminKeyOf } from '../data-directory/admin-key.js'
import type { DataPaths } from '../data-directory/data-paths.js'
import { httpAddress } from './address.js'

const RETRY_MS = 250
const REQUEST_TIMEOUT_MS = 10_000
/** Short, because a failure to list the removed brokers is ignored. */
const LIST_TIMEOUT_MS = 1000

/** A write manager. The key is `undefined` without access control. */
export interface Manager {
  readonly host: string
  readonly port: number
  readonly key: string | undefined
  readonly pass: string
}

interface AuditEvent {
  readonly id: number
  readonly subject: string
}

interface Reply {
  readonly broker_id?: unknown
  readonly audit_events?: unknown
  readonly code?: unknown
  readonly message?: unknown
  readonly retriable?: unknown
}

/** @param env the settings of the cluster's processes */
export function managerCredentials(paths: DataPaths, env: NodeJS.ProcessEnv): Pick<Manager, 'key' | 'pass'> {
  return { key: adminKeyOf(paths, env), pass: managerPass(readCredentials(new EnvReader(env)).secrets) }
}

/**
 * Adds the broker that is waiting on a local port to the cluster, retrying on retriable errors.
 *
 * @returns the id of the broker
 * @throws Error if the cluster rejects the broker or `timeoutMs` elapses; the abort reason if `signal` aborts
 */
export async function addBroker(
  manager: Manager,
  port: number,
  { timeoutMs, signal }: { readonly timeoutMs: number; readonly signal: AbortSignal },
): Promise<number> {
  const endMs = systemClock.monotonic() + timeoutMs
  for (;;) {
    let problem: string
    const leftMs = Math.max(Math.ceil(endMs - systemClock.monotonic()), 0)
    const timeout = systemClock.timeoutSignal(Math.min(leftMs, REQUEST_TIMEOUT_MS))
    try {
      const response = await fetchDirectly(`${httpAddress(manager.host, manager.port)}/broker`, {
        method: 'POST',
        headers: { 'content-type': 'application/json', ...authorization(manager) },
        body: JSON.stringify({ host: manager.host, port }),
        signal: AbortSignal.any([signal, timeout]),
      })
      const reply = (await response.json()) as Reply
      if (response.ok && typeof reply.broker_id === 'number') return reply.broker_id
      problem = `${String(reply.code)}: ${String(reply.message)}`
      if (reply.retriable !== true) throw new AddRejectedError(problem)
    } catch (error) {
      signal.throwIfAborted()
      if (error instanceof AddRejectedError) throw error
      problem = networkReason(error)
    }
    if (systemClock.monotonic() + RETRY_MS >= endMs) throw new Error(problem)
    await delay(RETRY_MS, signal)
  }
}

/** A rejection that is not retriable. */
class AddRejectedError extends Error {
  override readonly name = 'AddRefusedError'
}

/**
 * Returns the ids of the brokers that were removed with `DELETE /broker`. Empty if the cluster does not respond
 * promptly.
 */
export async function removedBrokers(manager: Manager): Promise<readonly number[]> {
  try {
    const [removals, recoveries] = await Promise.all([
      newestEvents(manager, 'broker-removed'),
      newestEvents(manager, 'recovery-ended'),
    ])
    // A restored cluster inherits the audit trail, but numbers its brokers from 1 again.
    const restoreId = recoveries.find(({ subject }) => subject.startsWith('recovery/restore-'))?.id ?? 0
    return removals.flatMap(({ id, subject }) => {
      const match = /^broker\/([0-9]+)$/.exec(subject)
      return match === null || id < restoreId ? [] : [Number(match[1])]
    })
  } catch {
    return []
  }
}

async function newestEvents(manager: Manager, kind: string): Promise<readonly AuditEvent[]> {
  const query = `kind=${kind}&order=newest&limit=100`
  const response = await fetchDirectly(`${httpAddress(manager.host, manager.port)}/audit-events?${query}`, {
    headers: authorization(manager),
    signal: AbortSignal.timeout(LIST_TIMEOUT_MS),
  })
  const { audit_events: events } = (await response.json()) as Reply
  if (!response.ok || !Array.isArray(events)) throw new Error(`GET /audit-events returned ${response.status}`)
  return events as AuditEvent[]
}

function authorization({ key, pass }: Manager): Record<string, string> {
  return { [ManagerHeader.PASS]: pass, ...(key !== undefined && { authorization: `Bearer ${key}` }) }
}
