import { expect, test } from '@jest/globals'
import { RPC } from '@sluice/contracts'
import type { RpcCaller, RpcPeer } from '@sluice/rpc'
import { applicantOf } from '../src/rpc/call-admission.js'

const PEER = { nodeId: 'read-manager-1' } as RpcPeer
const CALLER = {} as RpcCaller

test.each([
  'PRODUCE',
  'FETCH',
  'LEASE',
  'SUBSCRIBE',
  'SETTLE',
  'EXTEND',
  'MEMBER',
  'META_FOLLOW',
  'ACTIVITY',
] as const)('%s bypasses admission', (name) => {
  expect(applicantOf(RPC[name].method, new Uint8Array(4), PEER, CALLER)).toBeUndefined()
})

test("a partition's request takes that partition's turn, and holds a slot unless it is a long poll", () => {
  const statusOf = (waitMs: number): ReturnType<typeof applicantOf> => {
    const payload = RPC.JOB_STATUS.request.encode({
      raftGroupId: 70_000,
      request: { consumerId: 1, jobs: [], waitMs },
    })
    return applicantOf(RPC.JOB_STATUS.method, payload, PEER, CALLER)
  }
  expect(statusOf(0)).toMatchObject({ owner: 70_000, operation: 'JOB_STATUS' })
  expect([0, 5000].map((waitMs) => statusOf(waitMs)!.isParked!())).toEqual([false, true])
})

test("any other request takes its caller's turn", () => {
  expect(applicantOf(RPC.SQL.method, new Uint8Array(0), PEER, CALLER)).toMatchObject({ owner: PEER.nodeId })
})
