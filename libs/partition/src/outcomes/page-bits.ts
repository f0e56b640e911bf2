import { PAGE_OFFSETS } from '../consumer/outcome-line.js'

/** Returns the bits of the page that starts at `start` for the offsets [from, to), which must overlap it. */
export function bitsWithin(start: number, from: number, to: number): number {
  const before = start < from ? ~(-1 << (from - start)) : 0
  const after = to < start + PAGE_OFFSETS ? -1 << (to - start) : 0
  return ~(before | after)
}

export function lowestBitOf(bits: number): number {
  return 31 - Math.clz32(bits & -bits)
}

export function bitCountOf(bits: number): number {
  let count = 0
  for (let left = bits; left !== 0; left &= left - 1) count++
  return count
}
