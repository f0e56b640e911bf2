import { reportsOf, type Snapshot } from '../snapshot.js'
import type { Problem } from './problem.js'

const REMEDY = 'Check the routes and firewall rules between their machines.'

/** The brokers that each broker has no working link to. Every link is listed at both ends. */
type Links = Map<number, Set<number>>

/**
 * Adds the broken network links to the problems of the brokers. A broker at the far end of such a link is not reported
 * as down.
 */
export function withBrokenLinks(snapshot: Snapshot, problems: readonly Problem[]): readonly Problem[] {
  const isolation = isolationOf(snapshot)
  if (isolation !== undefined) return [isolation, ...problems.filter(({ kind }) => kind !== 'broker_down')]
  const links = brokenLinks(snapshot)
  const others = problems.filter(({ kind, broker_id }) => kind !== 'broker_down' || !links.has(broker_id!))
  return [...linkProblems(links), ...others]
}

/** Reports that only one broker responds, and that it hears nothing from the machines of the others. */
function isolationOf(snapshot: Snapshot): Problem | undefined {
  const down = [...snapshot.brokers].flatMap(([id, report]) => (report === 'down' ? [id] : []))
  const [only] = reportsOf(snapshot)
  if (only === undefined || down.length < 2 || down.length !== snapshot.brokers.size - 1) return undefined
  if (!down.every((id) => only.stats.links?.silent.includes(id) === true)) return undefined
  return {
    kind: 'link_broken',
    severity: 'error',
    summary: `Broker ${only.id} is cut off from ${brokersText(down)}`,
    detail: `Its network has failed, unless all other machines are down or hung. Ask another machine for the cluster's health. ${REMEDY}`,
    broker_id: only.id,
  }
}

function brokenLinks(snapshot: Snapshot): Links {
  const reports = new Map(reportsOf(snapshot).map(({ id, stats }) => [id, stats.links]))
  const links: Links = new Map()
  for (const [id, own] of reports) {
    // A broker that is cut off from all others has no witness that they are running, but they have responded here.
    const mutual = own?.silent.filter((peer) => reports.get(peer)?.silent.includes(id) === true) ?? []
    for (const peer of [...(own?.broken ?? []), ...mutual]) {
      links.set(id, (links.get(id) ?? new Set<number>()).add(peer))
      links.set(peer, (links.get(peer) ?? new Set<number>()).add(id))
    }
  }
  return links
}

/** Reports each link once, under the end that has more broken links. */
function linkProblems(links: Links): readonly Problem[] {
  const ends = [...links].sort(([a, ofA], [b, ofB]) => ofB.size - ofA.size || a - b)
  const reported = new Set<number>()
  return ends.flatMap(([id, all]) => {
    reported.add(id)
    const peers = [...all].filter((peer) => !reported.has(peer)).sort((a, b) => a - b)
    return peers.length === 0 ? [] : [linkProblem(id, peers)]
  })
}

function linkProblem(id: number, peers: readonly number[]): Problem {
  const detail = `The brokers are running, and leaders move to other brokers where possible. ${REMEDY}`
  const problem = { kind: 'link_broken', severity: 'error', detail } as const
  return peers.length === 1
    ? { ...problem, summary: `The network link between brokers ${id} and ${peers[0]!} is broken` }
    : { ...problem, summary: `Broker ${id} is cut off from ${brokersText(peers)}`, broker_id: id }
}

function brokersText(ids: readonly number[]): string {
  return `brokers ${ids.slice(0, -1).join(', ')} and ${ids.at(-1)!}`
}
