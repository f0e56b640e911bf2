const scratch = new Uint8Array(4096)
const scratchBuffer = Buffer.from(scratch.buffer)

/**
 * Returns an entry in memory of its exact size, because the log retains it, and a view would retain the whole buffer.
 * @param write fills uninitialised memory from its start and returns the length. It must not write another entry.
 */
export function writeEntry(bytesMax: number, write: (bytes: Buffer) => number): Uint8Array {
  if (bytesMax <= scratch.length) return scratch.slice(0, write(scratchBuffer))
  const bytes = Buffer.allocUnsafe(bytesMax)
  return new Uint8Array(bytes.subarray(0, write(bytes)))
}
