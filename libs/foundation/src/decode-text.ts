import { getBOMEncoding, legacyHookDecode } from '@exodus/bytes/encoding-lite.js'

/** Matches what invalid bytes, or UTF-16 without a byte-order mark, leave in decoded text. */
export const UNDECODABLE = /[\ufffd\0]/

/**
 * Decodes a user's file, as UTF-8 unless its byte-order mark says UTF-16.
 * @param name names the file in the error, which quotes nothing from it
 * @throws Error if the bytes are not valid text
 */
export function decodeText(bytes: Uint8Array, name: string): string {
  const text = legacyHookDecode(bytes)
  const at = text.search(UNDECODABLE)
  if (at === -1) return text
  const line = text.slice(0, at).split('\n').length
  throw new Error(`line ${line} of ${name} is not valid text; save it as UTF-8`)
}

/**
 * Decodes a file that Sluice has written.
 * @throws TypeError if the bytes are not UTF-8
 */
export function decodeUtf8(bytes: Uint8Array): string {
  return new TextDecoder('utf-8', { fatal: true }).decode(bytes)
}

export function hasByteOrderMark(bytes: Uint8Array): boolean {
  return getBOMEncoding(bytes) !== null
}
