import { delay, type Random } from '@sluice/foundation'
import type { SimulatedMachine } from '../../../simulation/simulated-machine.js'
import { DAY_MS } from '../timed-features.js'

interface Target {
  readonly machine: SimulatedMachine
  readonly peers: readonly SimulatedMachine[]
  /** The topics that clients are reading. */
  readonly topics: readonly string[]
  readonly random: Random
}

/** Returns a function that ends the fault, or nothing if the cluster must repair it. */
type Inject = (target: Target) => Promise<(() => void) | undefined>

export interface MachineFault {
  readonly inject: Inject
  /** By default, a fault lasts until its effect on the latency is known. */
  readonly lastsMs?: number
}

const BRIEF_MS = 10_000
const CLOCK_DAYS_MAX = 40
const DOWN_MS_MAX = 3000
const SNAPSHOT_AGE_MS_MAX = 8000
const DAMAGE_KINDS = ['page', 'bytes', 'missing'] as const
const SLOW_SYNC_MS = [50, 300, 2000]

export const MACHINE_FAULTS: Readonly<Record<string, MachineFault>> = {
  'clock-ahead': { inject: jumpClock(1) },
  'clock-ahead-briefly': { inject: jumpClock(1), lastsMs: BRIEF_MS },
  'clock-ahead-at-boot': { inject: atBoot(jumpClock(1)) },
  'clock-behind': { inject: jumpClock(-1) },
  'clock-behind-briefly': { inject: jumpClock(-1), lastsMs: BRIEF_MS },
  'clock-behind-at-boot': { inject: atBoot(jumpClock(-1)) },
  'two-clocks-ahead': { inject: jumpClock(1, 2), lastsMs: BRIEF_MS },
  'two-clocks-behind': { inject: jumpClock(-1, 2), lastsMs: BRIEF_MS },
  'cut-one-link': { inject: cutLinks(1) },
  'cut-both-links': { inject: cutLinks(2) },
  'disk-slow': { inject: slowDisk },
  'disk-hung': { inject: hangDisk },
  'rolled-back': { inject: rollBack },
  'damaged-rows': { inject: damageRows },
  'damaged-rows-at-boot': { inject: atBoot(damageRows) },
}

/** @param text a comma-separated list of names or prefixes, or empty for all */
export function parseMachineFaults(text: string): readonly string[] {
  const known = Object.keys(MACHINE_FAULTS)
  if (text === '') return known
  return text.split(',').flatMap((word) => {
    const found = known.includes(word) ? [word] : known.filter((name) => name.startsWith(`${word}-`))
    if (found.length === 0) throw new Error(`unknown fault ${word}; known: ${known.join(', ')}`)
    return found
  })
}

function jumpClock(sign: 1 | -1, machineCount = 1): Inject {
  return ({ machine, peers, random }) => {
    const setOffset = (ms: number): void => {
      for (const one of [machine, ...peers].slice(0, machineCount)) one.setClockOffset(ms)
    }
    setOffset(sign * Math.round((2 + random.next() * CLOCK_DAYS_MAX) * DAY_MS))
    return Promise.resolve(() => setOffset(0))
  }
}

/** Injects the fault while the machine is down, after a shutdown or a crash. */
function atBoot(inject: Inject): Inject {
  return async (target) => {
    const { machine, random } = target
    if (random.below(2) === 0) await machine.stop()
    else machine.kill()
    const heal = await inject(target)
    await delay(random.below(DOWN_MS_MAX))
    machine.start()
    return heal
  }
}

function cutLinks(count: number): Inject {
  return ({ machine, peers }) => {
    const heals = peers.slice(0, count).map((peer) => machine.cutFrom(peer))
    return Promise.resolve(() => {
      for (const heal of heals) heal()
    })
  }
}

function slowDisk({ machine, random }: Target): ReturnType<Inject> {
  const { disk, database } = machine.broker
  const before = [disk.latencyMs, database.latencyMs] as const
  disk.latencyMs = database.latencyMs = SLOW_SYNC_MS[random.below(SLOW_SYNC_MS.length)]!
  return Promise.resolve(() => void ([disk.latencyMs, database.latencyMs] = before))
}

function hangDisk({ machine: { broker } }: Target): ReturnType<Inject> {
  broker.disk.isHung = true
  return Promise.resolve(() => void (broker.disk.isHung = false))
}

async function rollBack(target: Target): ReturnType<Inject> {
  const { machine, random } = target
  const snapshot = machine.broker.snapshot()
  await delay(random.below(SNAPSHOT_AGE_MS_MAX))
  return atBoot(() => {
    machine.broker.rollBack(snapshot)
    return Promise.resolve(undefined)
  })(target)
}

/** Damages one batch in each partition. */
function damageRows({ machine, topics, random }: Target): ReturnType<Inject> {
  const { database } = machine.broker
  const kind = DAMAGE_KINDS[random.below(DAMAGE_KINDS.length)]!
  for (const { topic, groupId, nextOffset } of database.partitions())
    if (topics.includes(topic)) database.damage({ kind, groupId, offset: random.below(nextOffset) })
  return Promise.resolve(undefined)
}
