import { callRpc, type NodeInfoResponse, RPC } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { delay, type Random, systemClock } from '@sluice/foundation'
import type { RpcIdentity } from '@sluice/rpc'
import type { Logger } from 'pino'
import type { BrokerAddress } from '../broker-address.js'
import { BrokerPeers } from '../broker-peers.js'

/** How long a starting broker waits to hear whether it is fenced. Peers can be slow when all start together. */
const WAIT_MS = 2000
const RETRY_MS = 50

export interface AdmissionCheckParts {
  readonly brokerId: number
  readonly identity: RpcIdentity
  readonly others: readonly BrokerAddress[]
  readonly random: Random
  readonly logger: Logger
  readonly signal: AbortSignal
}

/**
 * Asks the other brokers whether this one is fenced, before it joins any Raft group. Otherwise fenced brokers could
 * form a quorum among themselves. The wait is short, because a cluster must start without unreachable brokers.
 * @throws BrokerError BROKER_FENCED
 */
export async function checkAdmission(parts: AdmissionCheckParts): Promise<void> {
  await askReachable(parts)
}

/**
 * Returns the NODE_INFO of each other broker that responds within a short time.
 * @throws BrokerError BROKER_FENCED
 */
export function askReachable(parts: AdmissionCheckParts): Promise<readonly NodeInfoResponse[]> {
  return withOthers(parts, async (ask, signal) => {
    const end = AbortSignal.any([signal, systemClock.timeoutSignal(WAIT_MS)])
    const responses = await Promise.all(parts.others.map(({ id }) => ask(id, end).catch(() => undefined)))
    return responses.filter((response) => response !== undefined)
  })
}

/**
 * Retries NODE_INFO until the broker responds.
 * @throws the reason of `end`
 */
export type AskBroker = (id: number, end: AbortSignal) => Promise<NodeInfoResponse>

/**
 * Calls `run` with temporary connections, and aborts its signal if a peer reports that this broker is fenced.
 * @throws BrokerError BROKER_FENCED
 */
export async function withOthers<T>(
  parts: AdmissionCheckParts,
  run: (ask: AskBroker, signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const { brokerId, identity, random, others } = parts
  const rejected = new AbortController()
  const peers = new BrokerPeers({
    self: brokerId,
    identity,
    random,
    logger: parts.logger.child({ part: 'admission' }, { level: 'silent' }),
    onRefused: (rejection) => {
      if (rejection.code === 'BROKER_FENCED') rejected.abort(fencedError(rejection.message))
    },
  })
  const ended = new AbortController()
  const signal = AbortSignal.any([rejected.signal, parts.signal, ended.signal])
  const ask: AskBroker = async (id, end) => {
    for (;;) {
      end.throwIfAborted()
      try {
        const link = peers.link(id)
        if (link !== undefined)
          return await callRpc(link, RPC.NODE_INFO, undefined, { timeoutMs: WAIT_MS, signal: end })
      } catch {
        end.throwIfAborted()
      }
      await delay(RETRY_MS, end)
    }
  }
  try {
    peers.update(others)
    const result = await run(ask, signal)
    signal.throwIfAborted()
    return result
  } finally {
    ended.abort(
      new Error('cancelled, because the check whether the cluster admits this broker has already finished'),
    )
    await peers.close()
  }
}

export function fencedError(message: string): BrokerError {
  return new BrokerError('BROKER_FENCED', message, { component: 'broker', outcome: 'no' })
}
