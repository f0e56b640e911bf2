const float = new Float64Array(1)
const words = new Uint32Array(float.buffer)

/**
 * Returns a 32-bit hash of plain data, which is not cryptographic. It ignores what storing the data may change: the order
 * of fields, and fields that are `undefined`.
 * @param seed the hash of preceding data
 */
export function hashValue(value: unknown, seed = 0): number {
  if (typeof value === 'number') {
    float[0] = value === 0 ? 0 : value
    return hashWord(hashWord(seed, words[0]!), words[1]!)
  }
  if (typeof value !== 'object' || value === null) return hashText(String(value), seed)
  let hash = hashWord(seed, 1)
  if (value instanceof Uint8Array) for (const byte of value) hash = hashWord(hash, byte)
  else if (Array.isArray(value)) for (const item of value) hash = hashValue(item, hash)
  else
    for (const name of Object.keys(value)) {
      const field = (value as Record<string, unknown>)[name]
      if (field !== undefined) hash = (hash + hashValue(field, hashText(name, 0))) | 0
    }
  return hashWord(hash, 2)
}

export function* hashEach(rows: Iterable<unknown>): Generator<number> {
  for (const row of rows) yield hashValue(row)
}

function hashText(text: string, seed: number): number {
  let hash = seed
  for (let at = 0; at < text.length; at++) hash = hashWord(hash, text.charCodeAt(at))
  return hashWord(hash, text.length)
}

/** Adds 32 bits to a hash. Each of them affects the low bits of the result, so a table may use only those. */
export function hashWord(hash: number, word: number): number {
  const product = Math.imul((hash ^ word) + 1, 0x9e3779b1)
  const spread = Math.imul(product ^ (product >>> 16), 0x85ebca6b)
  return spread ^ (spread >>> 13)
}
