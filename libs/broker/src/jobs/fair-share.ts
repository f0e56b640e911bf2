/** Returns the size to which the largest holders must shrink, so that a busy one cannot evict what a quiet one holds. */
export function fairShare(sizes: readonly number[], totalMax: number): number {
  if (sizes.reduce((sum, size) => sum + size, 0) <= totalMax) return Infinity
  let left = totalMax
  let leftCount = sizes.length
  for (const size of sizes.toSorted((a, b) => a - b)) {
    if (size * leftCount > left) break
    left -= size
    leftCount--
  }
  return left / leftCount
}
