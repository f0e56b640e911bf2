import { systemClock } from '@sluice/foundation'
import { SigningKeys } from '../src/signing-keys.js'
import type { KeySet } from '../src/token-keys.js'
import { TokenVerifier } from '../src/token-verifier.js'

/** Returns a verifier for the audience `sluice`, whose key file never changes. */
export function fixedVerifier(parse: (file: Buffer) => KeySet, file: string | Buffer): TokenVerifier {
  const initial = parse(Buffer.from(file))
  const source = { setting: 'the key file', initial, load: () => Promise.resolve(initial) }
  return new TokenVerifier(new SigningKeys(source, systemClock), 'sluice')
}
