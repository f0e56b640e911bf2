import { type PartitionRpc, type Rpc, RPC } from '@sluice/contracts'
import type { GroupId } from '@sluice/domain'
import type { PartitionLeaders } from './partition-leaders.js'

/** How much longer than its wait a long poll may take. */
export const AWAIT_SLACK_MS = 2000

export interface CallOptions {
  /** The timeout for all attempts together. The wait of a long poll is added to it. */
  readonly timeoutMs: number
  /** Checked before each attempt, so that a retry of an abandoned fetch cannot overtake the client's next fetch. */
  readonly isWanted?: () => boolean | Promise<boolean>
  /** Cancels a long poll or a query, also in the broker. A change ignores it, so that its outcome stays known. */
  readonly signal?: AbortSignal | undefined
  /** Called when an attempt has failed, but may have taken effect. */
  readonly onDoubt?: (() => void) | undefined
}

type Call<Request, Response> = (
  raftGroupId: GroupId,
  request: Request,
  options: CallOptions,
) => Promise<Response>

type CamelCase<Name extends string> = Name extends `${infer First}_${infer Rest}`
  ? `${Lowercase<First>}${Capitalize<CamelCase<Rest>>}`
  : Lowercase<Name>

type Rpcs = typeof RPC

/** One method for each partition RPC, such as `timeOffset` for TIME_OFFSET. They throw what `GroupLeader.call` throws. */
export type PartitionCalls = {
  readonly [
    Name in keyof Rpcs as Rpcs[Name] extends { isPartitionRpc: true } ? CamelCase<Name> : never
  ]: Rpcs[Name] extends PartitionRpc<infer Request, infer Response> ? Call<Request, Response> : never
}

export function partitionCalls(leaders: PartitionLeaders): PartitionCalls {
  const calls: Record<string, unknown> = {}
  for (const [name, rpc] of Object.entries<Rpc | PartitionRpc>(RPC))
    if ('isPartitionRpc' in rpc) calls[camelCase(name)] = callOf(leaders, rpc)
  return calls as PartitionCalls
}

function callOf(leaders: PartitionLeaders, rpc: PartitionRpc): Call<unknown, unknown> {
  return (raftGroupId, request, { timeoutMs, isWanted, signal, onDoubt }) => {
    const waitMs = rpc.waitMs?.(request)
    const retriable = rpc.isRetriable?.(request)
    const options =
      waitMs === undefined || (waitMs === 0 && rpc.isCommonPath !== true)
        ? { timeoutMs, isWanted, onDoubt, retriable, signal: rpc.retry === 'query' ? signal : undefined }
        : { timeoutMs: waitMs + timeoutMs, tryTimeoutMs: waitMs + AWAIT_SLACK_MS, signal, onDoubt, retriable }
    return leaders.of(raftGroupId).call(rpc, { raftGroupId, request }, options)
  }
}

function camelCase(name: string): string {
  return name.toLowerCase().replace(/_(.)/g, (_, letter: string) => letter.toUpperCase())
}
