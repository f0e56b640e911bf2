import { readFileSync } from 'node:fs'
import { decodeText, messageOf } from '@sluice/foundation'
import type { EnvReader } from '@sluice/service'
import { ADMIN_KEY_CHARACTERS_MIN, splitAdminKeys } from './admin-keys.js'
import { hashOfKey } from './key-text.js'
import { readTokenSettings } from './token-settings.js'
import type { TokenVerifier } from './token-verifier.js'

export interface AccessSettings {
  /** The hash of the whole setting. Absent if no admin key is configured. */
  readonly adminKeyHash: string | undefined
  /** During a rotation, the setting lists several admin keys. Each of them is accepted too. */
  readonly listedKeyHashes?: readonly string[]
  /** Absent if tokens are not accepted. */
  readonly tokens: Pick<TokenVerifier, 'callerOf' | 'checkKeys' | 'start'> | undefined
}

const KEYS_MAX = 4

export function readAccessSettings(reader: EnvReader): AccessSettings {
  const keys = readAdminKeys(reader)
  return {
    // A key may contain commas, so the whole value may be one key.
    adminKeyHash: keys.length === 0 ? undefined : hashOfKey(keys.join(',')),
    listedKeyHashes: keys.length > 1 ? keys.map((key) => hashOfKey(key)) : [],
    tokens: readTokenSettings(reader),
  }
}

/** No error message contains a key. */
function readAdminKeys(reader: EnvReader): readonly string[] {
  const text = reader.string('SLUICE_ADMIN_KEY', { fallback: '' })
  const file = reader.string('SLUICE_ADMIN_KEY_FILE', { fallback: '' })
  if (text !== '' && file !== '')
    reader.reject('SLUICE_ADMIN_KEY and SLUICE_ADMIN_KEY_FILE are both set; set only one of them')
  if (text !== '') return parseKeys(text, 'SLUICE_ADMIN_KEY', reader)
  if (file === '') return []
  const path = reader.path('SLUICE_ADMIN_KEY_FILE')
  try {
    return parseKeys(
      decodeText(readFileSync(path), 'the file').trim(),
      'the file of SLUICE_ADMIN_KEY_FILE',
      reader,
    )
  } catch (error) {
    reader.reject(
      `SLUICE_ADMIN_KEY_FILE cannot be read: ${(error as NodeJS.ErrnoException).code ?? messageOf(error)}`,
    )
    return []
  }
}

function parseKeys(text: string, where: string, reader: EnvReader): readonly string[] {
  const keys = splitAdminKeys(text)
  if (keys.some((key) => key.length < ADMIN_KEY_CHARACTERS_MIN || !/^[!-~]+$/.test(key)))
    reader.reject(
      `${where} must hold at least ${ADMIN_KEY_CHARACTERS_MIN} printable ASCII characters without spaces; generate a key with \`openssl rand -hex 32\``,
    )
  if (keys.length > KEYS_MAX) reader.reject(`${where} may list at most ${KEYS_MAX} keys`)
  return keys
}
