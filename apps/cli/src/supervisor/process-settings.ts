/**
 * Settings of the GNU C library; others ignore them. By default it keeps ever larger blocks that were freed, and a broker that
 * is written to at full speed takes a sixth more memory than it uses. It also keeps freed memory apart for each thread. The
 * threshold lies below the size of the largest messages, whose freed copies would else leave holes in the heap.
 */
export const ALLOCATOR = {
  MALLOC_MMAP_THRESHOLD_: '524288',
  MALLOC_TRIM_THRESHOLD_: '8388608',
  MALLOC_ARENA_MAX: '2',
}

/** Arguments for the Node that runs a process of this kind. */
export function nodeArguments(kind: string, v8Version = process.versions.v8): readonly string[] {
  return [...heapArguments(kind), ...compilerArguments(v8Version)]
}

/**
 * New buffers count towards the limit at which V8 collects the old generation, and V8 sets that limit only
 * a little above a heap that grows slowly. A process that handles large batches would spend up to two thirds of its time on
 * collections. The heap of a broker grows with its partitions, so its limit is a multiple of the heap; a smaller young
 * generation makes up for the memory that this takes.
 */
function heapArguments(kind: string): readonly string[] {
  return kind === 'broker'
    ? ['--heap-growing-percent=120', '--max-semi-space-size=8']
    : ['--initial-old-space-size=96']
}

/**
 * A call passes hundreds of small functions, each of them once. V8 optimises such a function only after many thousands of
 * calls, so a cluster with few clients would stay slow for minutes. Nodes after 20 do not start with this argument.
 */
function compilerArguments(v8Version: string): readonly string[] {
  return v8Version.startsWith('11.3.') ? ['--interrupt-budget=8000'] : []
}
