import { type HeapProfiler, type Profiler, Session } from 'node:inspector'
import { ownerOf, type StackFrame } from './owners.js'
import { addShare, type Meter, type Shares } from './protocol.js'

const SAMPLING = {
  samplingInterval: 512,
  includeObjectsCollectedByMajorGC: true,
  includeObjectsCollectedByMinorGC: true,
}

/** Counts function calls, and the bytes allocated on V8's heap. Create it before the counted code is loaded. */
export function inspectorMeter(rootUrl: string): Meter {
  const session = new Session()
  session.connect()
  post(session, 'Profiler.enable')
  post(session, 'Profiler.startPreciseCoverage', { callCount: true })
  return async (action) => {
    post(session, 'Profiler.takePreciseCoverage')
    post(session, 'HeapProfiler.startSampling', SAMPLING)
    await action()
    const { profile } = post(session, 'HeapProfiler.stopSampling') as HeapProfiler.StopSamplingReturnType
    const { result } = post(session, 'Profiler.takePreciseCoverage') as Profiler.TakePreciseCoverageReturnType
    return { calls: callsIn(result, rootUrl), allocatedBytes: bytesIn(profile.head, rootUrl) }
  }
}

/** A session in the same thread responds synchronously. */
function post(session: Session, method: string, parameters: object = {}): unknown {
  const responses: { error: Error | null; result: unknown }[] = []
  session.post(method, parameters, (error, result) => responses.push({ error, result }))
  const { error, result } = responses[0]!
  if (error !== null) throw error
  return result
}

function callsIn(scripts: readonly Profiler.ScriptCoverage[], rootUrl: string): Shares {
  const calls: Shares = {}
  for (const { url, functions } of scripts)
    for (const { functionName, ranges } of functions) {
      const owner = ownerOf([{ url, functionName }], rootUrl)
      if (owner !== undefined && ranges[0]!.count > 0) addShare(calls, owner, ranges[0]!.count)
    }
  return calls
}

function bytesIn(root: HeapProfiler.SamplingHeapProfileNode, rootUrl: string): Shares {
  const bytes: Shares = {}
  const visit = (node: HeapProfiler.SamplingHeapProfileNode, callers: readonly StackFrame[]): void => {
    const stack = [node.callFrame, ...callers]
    const owner = ownerOf(stack, rootUrl)
    if (owner !== undefined && node.selfSize > 0) addShare(bytes, owner, node.selfSize)
    for (const child of node.children) visit(child, stack)
  }
  visit(root, [])
  return bytes
}
