/** Bytes to send, whole or in consecutive parts. Parts save copying a large body to put a header before it. */
export type ByteParts = Uint8Array | readonly Uint8Array[]

export function partsOf(bytes: ByteParts): readonly Uint8Array[] {
  return ArrayBuffer.isView(bytes) ? [bytes] : bytes
}

export function sizeOfParts(bytes: ByteParts): number {
  if (ArrayBuffer.isView(bytes)) return bytes.length
  let sizeBytes = 0
  for (let i = 0; i < bytes.length; i++) sizeBytes += bytes[i]!.length
  return sizeBytes
}
