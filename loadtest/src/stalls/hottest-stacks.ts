import type { Profiler } from 'node:inspector'
import path from 'node:path'

/** A period on the monotonic clock, which V8's profiles also use. */
export interface Span {
  readonly fromUs: number
  readonly toUs: number
}

const STACK_COUNT = 3
const STACK_DEPTH = 7

/** Returns the functions with the most samples in the spans, each with its share and its most frequent callers. */
export function hottestStacks(profile: Profiler.Profile, spans: readonly Span[]): string[] {
  const { nodes, samples = [], timeDeltas = [] } = profile
  const byId = new Map(nodes.map((node) => [node.id, node]))
  const parents = new Map(nodes.flatMap((node) => (node.children ?? []).map((id) => [id, node] as const)))
  const counts = new Map<Profiler.ProfileNode, number>()
  let atUs = profile.startTime
  for (const [index, id] of samples.entries()) {
    atUs += timeDeltas[index]!
    const node = byId.get(id)!
    if (node.callFrame.functionName === '(idle)') continue
    if (spans.some(({ fromUs, toUs }) => fromUs <= atUs && atUs <= toUs))
      counts.set(node, (counts.get(node) ?? 0) + 1)
  }
  const functions = new Map<string, { readonly node: Profiler.ProfileNode; count: number }>()
  let total = 0
  for (const [node, count] of [...counts].sort((a, b) => b[1] - a[1])) {
    const entry = functions.get(nameOf(node)) ?? { node, count: 0 }
    functions.set(nameOf(node), entry)
    entry.count += count
    total += count
  }
  const stackOf = (node: Profiler.ProfileNode | undefined, depth: number): string[] =>
    node === undefined || depth === 0 || !parents.has(node.id)
      ? []
      : [nameOf(node), ...stackOf(parents.get(node.id), depth - 1)]
  return [...functions.values()]
    .sort((a, b) => b.count - a.count)
    .slice(0, STACK_COUNT)
    .map(
      ({ node, count }) => `${Math.round((100 * count) / total)}% ${stackOf(node, STACK_DEPTH).join(' < ')}`,
    )
}

function nameOf({ callFrame: { functionName, url, lineNumber } }: Profiler.ProfileNode): string {
  return url === '' ? functionName : `${functionName}@${path.basename(url)}:${lineNumber + 1}`
}
