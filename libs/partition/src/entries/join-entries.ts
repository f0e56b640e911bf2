/**
 * Concatenates entries without their headers, after space for a new header, which the caller must fill completely.
 * @param newHeaderBytes at least `headerBytes`
 */
export function joinEntries(
  entries: readonly Uint8Array[],
  headerBytes: number,
  newHeaderBytes: number,
): Uint8Array {
  let end = entries.reduce((sum, { length }) => sum + length - headerBytes, newHeaderBytes)
  const bytes = new Uint8Array(end)
  // Copying backwards needs no views, because each entry overwrites the header of the next.
  for (let i = entries.length - 1; i >= 0; i--) {
    const start = end - entries[i]!.length
    bytes.set(entries[i]!, start)
    end = start + headerBytes
  }
  return bytes
}
