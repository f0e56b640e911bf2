import { ownerOf, type StackFrame } from './owners.js'
import { addShare, type Shares } from './protocol.js'

/** Reads V8's perf map, and returns the JavaScript function that starts at each address. */
export function parsePerfMap(text: string): Map<number, StackFrame> {
  const frames = new Map<number, StackFrame>()
  for (const [, address, functionName, url] of text.matchAll(
    /^(\w+) \w+ JS:\^(.*?) ((?:file:|node:|\/).*):\d+:\d+$/gm,
  ))
    frames.set(Number.parseInt(address!, 16), { functionName: functionName!, url: url! })
  return frames
}

/**
 * Sums a Callgrind profile's instructions by their owners. Each `fn=` line is a stack of addresses, and each line that
 * starts with a position has a cost. The line after `calls=` is the callee's cost, which the callee lists too.
 */
export function instructionsIn(
  profile: string,
  frames: ReadonlyMap<number, StackFrame>,
  rootUrl: string,
): Shares {
  const instructions: Shares = {}
  let owner: string | undefined
  let previous = ''
  for (const line of profile.split('\n')) {
    if (line.startsWith('fn=')) {
      const addresses = line.match(/0x[\da-f]+/gi) ?? []
      owner = ownerOf(
        addresses.flatMap((address) => frames.get(Number(address)) ?? []),
        rootUrl,
      )
    } else if (owner !== undefined && /^\d/.test(line) && !previous.startsWith('calls=')) {
      addShare(instructions, owner, Number(line.split(' ')[1] ?? 0))
    }
    previous = line
  }
  return instructions
}
