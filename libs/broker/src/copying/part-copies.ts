import { callRpc, RPC, type RpcRequest } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import type { PartitionInfo } from '@sluice/metadata'
import type { PartName } from '@sluice/partition'
import { OFFSETS_END, type Remains, type Stores } from '@sluice/persistence'
import type { SnapshotSource } from '@sluice/raft'
import type { RpcLink } from '@sluice/rpc'
import type { Logger } from 'pino'
import type { Log } from '../repair/accepted-state.js'
import {
  intactNamesOf,
  type IntactParts,
  onlyParts,
  partOf,
  partsAt,
  partsIn,
} from '../repair/intact-parts.js'
import { remoteCopyOf } from './database-copies.js'
import { encodePartitionState, PartitionHeadSource, readSnapshotState } from './partition-snapshot.js'

const OPEN_TIMEOUT_MS = 60_000

type PartsCall = RpcRequest<'PARTS_OPEN'>

interface Parts {
  readonly brokerId: number
  readonly stores: Pick<Stores, 'rewrites' | 'tickets'>
  readonly linkTo: (brokerId: number) => Pick<RpcLink, 'request'> | undefined
  readonly logOf: (groupId: number) => Log | undefined
  readonly signal: AbortSignal
  readonly logger: Logger
}

/** Copies single parts of a partition's state between replicas of which none has a whole state. */
export class PartCopies {
  readonly #parts: Parts

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** Returns the wanted parts that are intact here, at the caller's position if the log reaches it. @throws BrokerError */
  async open(
    call: PartsCall,
  ): Promise<{ readonly names: readonly PartName[]; readonly source: SnapshotSource }> {
    const log = this.#parts.logOf(call.groupId)
    const own = log && (await this.#intactParts(call, log))
    if (log === undefined || own === undefined)
      throw new BrokerError(
        'STORAGE_FAILED',
        `this broker cannot offer single parts of Raft group ${call.groupId}`,
        { outcome: 'no' },
      )
    const moved = (await partsAt(call, own, log)) ?? own
    const { names, state } = onlyParts(
      moved.state,
      moved.names.filter((name) => call.parts.includes(name)),
    )
    const meta = { index: state.appliedIndex, term: state.appliedTerm, configuration: new Uint8Array(0) }
    return { names, source: new PartitionHeadSource(meta, await encodePartitionState(state)) }
  }

  /** Replaces the damaged parts that another replica can supply. It stores nothing. */
  async complete({ groupId, name, replicas }: PartitionInfo, remains: Remains, log: Log): Promise<Remains> {
    const position = provenPositionOf(remains)
    if (position === undefined) return remains
    const { appliedIndex, appliedTerm } = position
    let { damagedTables, parts } = remains
    for (const broker of replicas.filter((id) => id !== this.#parts.brokerId)) {
      const wanted = [...new Set(damagedTables.flatMap((table) => partOf(table) ?? []))]
      if (wanted.length === 0) break
      const fetched = await this.#fetch(broker, { groupId, appliedIndex, appliedTerm, parts: wanted }).catch(
        (err: unknown) => {
          this.#parts.logger.warn({ partition: name, broker, err }, 'could not copy parts of the state')
          return undefined
        },
      )
      const found = fetched && (await partsAt(position, fetched, log))
      if (found === undefined) continue
      parts = {
        ...parts,
        ...partsIn({ ...found.state, storedTickets: found.state.storedTickets ?? [] }, found.names),
      }
      damagedTables = damagedTables.filter((table) => !found.names.some((one) => one === partOf(table)))
    }
    return { ...remains, damagedTables, parts }
  }

  async #fetch(
    broker: number,
    call: PartsCall & { readonly parts: readonly PartName[] },
  ): Promise<IntactParts | undefined> {
    const { linkTo, signal } = this.#parts
    const link = linkTo(broker)
    if (link === undefined) return undefined
    const opened = await callRpc(link, RPC.PARTS_OPEN, call, { timeoutMs: OPEN_TIMEOUT_MS, signal })
    const state = await readSnapshotState(remoteCopyOf(link, opened, signal))
    const wanted: readonly PartName[] = call.parts
    return { state, names: wanted.filter((name) => opened.parts.includes(name)) }
  }

  async #intactParts({ groupId, parts: wanted }: PartsCall, log: Log): Promise<IntactParts | undefined> {
    const { rewrites, tickets } = this.#parts.stores
    const remains = await rewrites.remains(groupId, log.compactedIndex)
    const position = provenPositionOf(remains)
    if (position === undefined) return undefined
    const names = intactNamesOf(remains.damagedTables).filter(
      (name) => name !== 'storedTickets' || wanted.includes(name),
    )
    const storedTickets = names.includes('storedTickets') ? await tickets.pages(groupId, OFFSETS_END) : []
    const after = await rewrites.remains(groupId, log.compactedIndex)
    // A whole state may have accepted a loss, so it must only be copied as a whole.
    if (after.damagedTables.length === 0 || after.damagedTables.join() !== remains.damagedTables.join())
      return undefined
    const hasFlushed = after.position?.appliedIndex !== position.appliedIndex
    return onlyParts(
      { cursors: [], sequences: [], ...remains.parts, ...position, storedTickets },
      names.filter((name) => !hasFlushed || name === 'storedTickets'),
    )
  }
}

export function provenPositionOf({ damagedTables, position }: Remains): Remains['position'] {
  return damagedTables.includes('partition_state') ? undefined : position
}
