import { EventEmitter } from 'node:events'
import type { Socket } from 'node:net'
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals'
import { reachedLimits } from '@sluice/foundation'
import { ConnectionBudget, type Spares } from '../src/clients/connection-budget.js'
import { type ClientState, PROGRESS_LIMITS } from '../src/clients/progress-watch.js'

const { sampleMs, stallMs, progressBytes } = PROGRESS_LIMITS
/** The budget and a listener's spare connections with 128 open files. */
const [MAX, SPARES] = [96, 4]

let budget: ConnectionBudget
beforeEach(() => {
  jest.useFakeTimers()
  budget = new ConnectionBudget()
  budget.filesMax = () => 128
})
afterEach(() => {
  jest.useRealTimers()
})

function open(
  state: ClientState,
  { servedMark = 1, remoteAddress = 'a', spares = undefined as Spares | undefined } = {},
) {
  const socket = Object.assign(new EventEmitter(), { remoteAddress }) as unknown as Socket
  const client = {
    socket,
    state,
    servedMark,
    transferredBytes: 0,
    isOpen: false,
    evict: () => void (client.isOpen = false),
  }
  client.isOpen = budget.admit(socket, client, spares)
  return client
}

const openMany = (count: number, ...options: Parameters<typeof open>) =>
  Array.from({ length: count }, () => open(...options))
const openCount = (clients: readonly { readonly isOpen: boolean }[]): number =>
  clients.filter(({ isOpen }) => isOpen).length

test('nothing is evicted while there is room', () => {
  const clients = [open('idle'), open('idle', { servedMark: 0 }), ...openMany(MAX - 2, 'transferring')]
  jest.advanceTimersByTime(10 * stallMs)
  expect(openCount(clients)).toBe(MAX)
})

test('a leak of unused connections displaces its own oldest, and not an idle client', () => {
  const idle = open('idle')
  const leaked = openMany(60, 'idle', { servedMark: 0 })
  jest.advanceTimersByTime(2 * sampleMs)
  leaked.push(...openMany(1000, 'idle', { servedMark: 0 }))
  expect([idle.isOpen, openCount(leaked), openCount(leaked.slice(1 - MAX))]).toEqual([true, MAX - 1, MAX - 1])
  expect(reachedLimits()).toMatchObject([{ name: 'connections', max: MAX }])
})

test('the address with the most idle connections loses its longest-idle one', () => {
  const other = open('idle', { remoteAddress: 'b' })
  const [active, oldest, ...rest] = openMany(MAX - 1, 'idle')
  jest.advanceTimersByTime(2 * sampleMs)
  active!.servedMark++
  expect(open('idle').isOpen).toBe(true)
  expect([other.isOpen, active!.isOpen, oldest!.isOpen, openCount(rest)]).toEqual([
    true,
    true,
    false,
    MAX - 3,
  ])
})

test('a trickle is evicted, but not a slow transfer or a long poll', () => {
  const [slow, trickle, polls] = [open('transferring'), open('transferring'), openMany(MAX - 2, 'waiting')]
  for (let count = 0; count < 4; count++) {
    slow.transferredBytes += progressBytes
    trickle.transferredBytes += 10
    jest.advanceTimersByTime(stallMs - sampleMs)
  }
  expect(openMany(2, 'waiting').map(({ isOpen }) => isOpen)).toEqual([true, false])
  expect([slow.isOpen, trickle.isOpen, openCount(polls)]).toEqual([true, false, MAX - 2])
})

test('each listener has spare connections, of which clients can use half for short requests', () => {
  const polls = openMany(MAX, 'waiting')
  const spares: Spares = new Set()
  const clients = Array.from({ length: SPARES }, () => {
    const { socket } = open('waiting', { spares })
    return { socket, mayWork: budget.mayWork(socket) }
  })
  expect(clients.map(({ mayWork }) => mayWork)).toEqual([true, true, false, false])
  expect([open('idle', { spares }).isOpen, open('idle', { spares: new Set() }).isOpen]).toEqual([false, true])
  expect([polls[0]!, clients[0]!].map(({ socket }) => budget.mayStay(socket))).toEqual([true, false])
  polls[0]!.socket.emit('close')
  expect(budget.mayStay(clients[0]!.socket)).toBe(true)
})

test('outgoing connections count, and only short ones may exceed the budget', () => {
  openMany(MAX - 1, 'waiting')
  const releases = [true, true, false, false, false].map((isLasting) => budget.takeOutgoing({ isLasting }))
  expect(releases.map((release) => release !== undefined)).toEqual([true, false, true, true, false])
  for (const release of releases) release?.()
  expect(openCount(openMany(2, 'waiting'))).toBe(1)
})

test('a limit that is lowered later closes idle connections', () => {
  budget.filesMax = () => 20_000
  const clients = openMany(500, 'idle')
  budget.filesMax = () => 128
  jest.advanceTimersByTime(2 * sampleMs)
  expect(openCount(clients)).toBe(MAX - 1)
})
