import { createHmac } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { settingOf } from './cluster-address.js'

const TIMEOUT_MS = 1000

export class SecretRejectedError extends Error {}

/**
 * Gets JSON from a broker's own port, with the handshake in docs/operating/network-security.md.
 * @throws SecretRejectedError; Error when the broker does not respond
 */
export async function askBroker(origin: string, path: string): Promise<unknown> {
  const signal = AbortSignal.timeout(TIMEOUT_MS)
  const first = await fetch(origin + path, { signal })
  const nonce = /nonce="(\w+)"/.exec(first.headers.get('www-authenticate') ?? '')?.[1]
  if (nonce === undefined) return first.json()
  await first.bytes()
  const statement = JSON.stringify(['sluice-http', nonce, 'GET', path])
  const proofs = clusterSecrets().map((secret) =>
    createHmac('sha256', secret).update(statement).digest('hex'),
  )
  const authorization = `Sluice nonce="${nonce}", proof="${proofs.join()}"`
  const second = await fetch(origin + path, { signal, headers: { authorization } })
  if (second.status !== 401) return second.json()
  throw new SecretRejectedError(
    `The broker at ${origin} requires its cluster's secret. Set SLUICE_DATA_DIR to the cluster's data directory, or set SLUICE_CLUSTER_SECRET.`,
  )
}

/** Finds the secrets where the `sluice` command does. There are two during a rotation. */
function clusterSecrets(): readonly string[] {
  const stored = join(settingOf('SLUICE_DATA_DIR') ?? '.sluice', 'cluster.secret')
  const file = (settingOf('SLUICE_CLUSTER_SECRET_FILE') ?? stored).replace(/^~(?=\/)/, homedir())
  const text = settingOf('SLUICE_CLUSTER_SECRET') ?? (existsSync(file) ? readFileSync(file, 'utf8') : '')
  return text.match(/[^\s,]+/g) ?? []
}
