/**
 * Settings for glibc's allocator, which other C libraries ignore. By default glibc retains ever larger freed blocks, so
 * a broker under full write load occupies a sixth more memory than it uses. It also keeps a separate arena for each
 * thread. The mmap threshold is below the size of the largest messages, whose freed copies would otherwise fragment the
 * heap.
 */
export const ALLOCATOR = {
  MALLOC_MMAP_THRESHOLD_: '524288',
  MALLOC_TRIM_THRESHOLD_: '8388608',
  MALLOC_ARENA_MAX: '2',
}

/** Returns the Node flags for a process of this kind. */
export function nodeArguments(kind: string, v8Version = process.versions.v8): readonly string[] {
  return [...heapArguments(kind), ...compilerArguments(v8Version)]
}

/**
 * Returns the V8 flags that tune garbage collection for a service. New buffers count towards the limit at which V8
 * collects the old generation, and V8 sets that limit only slightly above a slowly growing heap, so a process that
 * handles large batches would spend up to two thirds of its time in GC. A broker's heap grows with its partitions, so
 * its limit is set to a multiple of the heap size, and a smaller young generation offsets the extra memory.
 */
function heapArguments(kind: string): readonly string[] {
  return kind === 'broker'
    ? ['--heap-growing-percent=120', '--max-semi-space-size=8']
    : ['--initial-old-space-size=96']
}

/**
 * Makes V8 optimise functions sooner. A request runs hundreds of small functions once each, and V8 optimises them only
 * after many thousands of calls, so a lightly loaded cluster would stay slow for minutes. Node versions after 20 reject
 * this flag.
 */
function compilerArguments(v8Version: string): readonly string[] {
  return v8Version.startsWith('11.3.') ? ['--interrupt-budget=8000'] : []
}
