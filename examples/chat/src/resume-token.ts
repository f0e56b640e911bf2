import { createHmac, timingSafeEqual } from 'node:crypto'
import type { Account } from './chat-state.js'

type Signer = Pick<Account, 'number' | 'passwordHash'>

const LIFETIME_MS = 12 * 60 * 60 * 1000

/**
 * Returns `<expiry>.<signature>`, which replaces the password until it expires. The signing key is the account's password
 * hash, so every server can verify the token, and the token ends with the account.
 */
export function issueToken(account: Signer, now = Date.now()): string {
  return signed(account, now + LIFETIME_MS)
}

export function isValidToken(token: string, account: Signer, now = Date.now()): boolean {
  const expiry = Number.parseInt(token, 10)
  const [given, expected] = [Buffer.from(token), Buffer.from(signed(account, expiry))]
  return now < expiry && given.length === expected.length && timingSafeEqual(given, expected)
}

function signed({ number, passwordHash }: Signer, expiry: number): string {
  return `${expiry}.${createHmac('sha256', passwordHash).update(`${number} ${expiry}`).digest('base64url')}`
}
