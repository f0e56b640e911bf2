import { createHash, scrypt, timingSafeEqual } from 'node:crypto'

const SALT_BYTES = 16
const HASH_BYTES = 32

/**
 * Returns `<salt>:<scrypt hash>`, both in hex.
 * @param registration the user name and the request id. The salt is derived from them, so a retry gets the same hash.
 */
export async function hashPassword(password: string, registration: string): Promise<string> {
  const salt = createHash('sha256').update(registration).digest().subarray(0, SALT_BYTES)
  return `${salt.toString('hex')}:${(await derive(password, salt)).toString('hex')}`
}

export async function isPassword(password: string, passwordHash: string): Promise<boolean> {
  const [salt = '', hash = ''] = passwordHash.split(':')
  return timingSafeEqual(await derive(password, Buffer.from(salt, 'hex')), Buffer.from(hash, 'hex'))
}

/** Normalises the password first, because keyboards can encode the same letter in different ways. */
function derive(password: string, salt: Buffer): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    scrypt(password.normalize('NFKC'), salt, HASH_BYTES, (error, hash) => {
      if (error === null) resolve(hash)
      else reject(error)
    })
  })
}
