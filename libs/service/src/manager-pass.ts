import type { ClusterSecrets } from '@sluice/rpc'

const STATEMENT = JSON.stringify(['sluice-manager-pass'])

/** Returns the value of `ManagerHeader.PASS`. It has no nonce, which would cost each request a round trip (ADR 94). */
export function managerPass(secrets: ClusterSecrets): string {
  return secrets.isSet ? secrets.prove(STATEMENT) : 'none'
}

export function isManagerPass(secrets: ClusterSecrets, pass: string): boolean {
  return secrets.find(STATEMENT, pass) !== undefined
}
