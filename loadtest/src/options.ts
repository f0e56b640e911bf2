import { InvalidArgumentError } from 'commander'
import { ROW_NAMES, type ReadRow, rowsNamed } from './behind/rows.js'
import { WORK_NAMES } from './bench/work-names.js'
import { COUNTED_WORKLOADS } from './instructions/protocol.js'
import { SCENARIO_NAMES, type ScenarioName } from './original.js'
import { PEER_NAMES, type PeerName, SINGLE_NODE_PEERS } from './peers/system.js'
import { allWorkloads, type Workload } from './peers/workloads.js'
import { PRIORITY_PARTS, type PriorityPart } from './priorities/parts.js'

export const WORKLOAD_NAMES = allWorkloads().map(({ name }) => name)

/** @throws InvalidArgumentError unless the URL is a loopback address, so that a load test never targets another host */
export function parseLoopbackUrl(text: string): string {
  let url: URL
  try {
    url = new URL(text)
  } catch {
    throw new InvalidArgumentError('Expected a URL such as http://127.0.0.1:8080.')
  }
  const loopback =
    url.hostname === 'localhost' || url.hostname === '[::1]' || /^127(\.\d{1,3}){3}$/.test(url.hostname)
  if (url.protocol !== 'http:' || !loopback)
    throw new InvalidArgumentError('Only http URLs with a loopback address can be load-tested.')
  return url.origin
}

export function parseWhole(min: number, max = Number.MAX_SAFE_INTEGER): (text: string) => number {
  const range = max === Number.MAX_SAFE_INTEGER ? `of at least ${min}` : `from ${min} to ${max}`
  return (text) => {
    const value = Number(text)
    if (text.trim() === '' || !Number.isInteger(value) || value < min || value > max)
      throw new InvalidArgumentError(`Expected an integer ${range}.`)
    return value
  }
}

function parseDecimal(min: number, max: number): (text: string) => number {
  return (text) => {
    const value = Number(text)
    if (!(value >= min && value <= max))
      throw new InvalidArgumentError(`Expected a number from ${min} to ${max}.`)
    return value
  }
}

export const parseCount = parseWhole(0, 1_000_000)
export const parseSeconds = parseDecimal(1, 3600)
export const parseShortSeconds = parseDecimal(0.1, 600)

export function parseConnections(list: string): number[] {
  return list.split(',').map(parseWhole(1, 1000))
}

export function parseRates(list: string): number[] {
  return list.split(',').map(parseWhole(1, 5000))
}

export function parseTimes(list: string): readonly number[] {
  return [...new Set(list.split(',').map(parseWhole(1, 1000)))].sort((a, b) => a - b)
}

export function parseScenarios(list: string): ScenarioName[] {
  return namesIn(list, 'scenario', SCENARIO_NAMES)
}

export function parseRows(list: string): readonly ReadRow[] {
  return rowsNamed(namesIn(list, 'row', ROW_NAMES))
}

export function parseCountedWorkloads(list: string): readonly string[] {
  return namesIn(list, 'workload', COUNTED_WORKLOADS)
}

export function parsePriorityParts(list: string): readonly PriorityPart[] {
  return namesIn(list, 'part', PRIORITY_PARTS)
}

export function parseJobCounts(list: string): readonly number[] {
  return list.split(',').map(parseWhole(10_000, 100_000_000))
}

export function parseWorks(list: string): readonly string[] {
  return namesIn(list, 'workload', WORK_NAMES)
}

/** A workload that is chosen by name runs on every system that supports it. */
export function parseWorkloads(list: string): Workload[] {
  const names = namesIn(list, 'workload', WORKLOAD_NAMES)
  return allWorkloads()
    .filter(({ name }) => names.includes(name))
    .map((workload) => ({ ...workload, systems: undefined }))
}

/** A single-node peer adds `single`, with which it is compared. */
export function parsePeers(list: string): PeerName[] {
  if (list.trim() === 'none') return []
  const names = namesIn(list, 'peer', PEER_NAMES, ' Use none to measure only Sluice.')
  if (names.some((name) => SINGLE_NODE_PEERS.includes(name))) names.push('single')
  return PEER_NAMES.filter((name) => names.includes(name))
}

function namesIn<Name extends string>(list: string, noun: string, known: readonly Name[], hint = ''): Name[] {
  return list.split(',').map((part) => {
    const name = known.find((one) => one === part.trim())
    if (name !== undefined) return name
    throw new InvalidArgumentError(
      `Unknown ${noun} ${JSON.stringify(part.trim())}. The ${noun}s are ${known.join(', ')}.${hint}`,
    )
  })
}
