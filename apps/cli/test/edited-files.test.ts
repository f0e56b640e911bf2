import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test } from '@jest/globals'
import type { RecoveryView } from '@sluice/contracts'
import { type ClusterState, readClusterFile, writeClusterFile } from '../src/data-directory/cluster-file.js'
import { givenUpBrokers, noteGivenUp } from '../src/supervisor/given-up.js'
import { knownBrokers } from '../src/commands/known-brokers.js'
import { recoverApply } from '../src/commands/recover-command.js'
import { createPlan } from '../src/recovery/plan.js'
import { savedAs } from './saved-text.js'

const ID = 'a'.repeat(32)
const STATE: ClusterState = {
  version: 1,
  clusterId: ID,
  host: 'h',
  port: 1,
  postgresUrl: null,
  processes: [],
}
const FORMS = savedAs('').map(([name], form) => [name, form] as const)
let directory: string

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'sluice-edited-'))
})

afterEach(() => rmSync(directory, { recursive: true }))

/** Saves a file again, as a user who opened it in an editor might. */
function saveAgain(path: string, form: number): void {
  writeFileSync(path, savedAs(readFileSync(path, 'utf8'))[form]![1])
}

test.each(FORMS.filter(([name]) => !name.includes('UTF-16')))(
  'the files of a data directory are read from %s',
  (_name, form) => {
    writeClusterFile(join(directory, 'cluster.json'), STATE)
    saveAgain(join(directory, 'cluster.json'), form)
    expect(readClusterFile(join(directory, 'cluster.json'))).toEqual(STATE)

    noteGivenUp(directory, ID, [3])
    saveAgain(join(directory, 'given-up.json'), form)
    expect([...givenUpBrokers(directory, ID)]).toEqual([3])

    const node = join(directory, 'broker-1', 'node.json')
    mkdirSync(join(directory, 'broker-1'))
    writeFileSync(node, `${JSON.stringify({ clusterId: ID, brokerId: 1, isPlaced: true }, null, 2)}\n`)
    saveAgain(node, form)
    expect(knownBrokers(directory, ID).bootstrapMemberCount).toBe(1)
  },
)

test('a file of a data directory that is not UTF-8 is named in the error', () => {
  writeFileSync(join(directory, 'cluster.json'), JSON.stringify({ ...STATE, host: 'café' }), 'latin1')
  expect(() => readClusterFile(join(directory, 'cluster.json'))).toThrow('cluster.json cannot be read')
})

test.each(FORMS)('a recovery plan is read from %s', async (_name, form) => {
  const lost = { host: 'h', state: 'active', silent_ms: 60_000 } as const
  const view: RecoveryView = {
    format: 1,
    cluster_id: ID,
    broker_id: 1,
    node_uuid: 'u',
    quiet_ms: 10_000,
    is_recovering: false,
    brokers: [
      { ...lost, broker_id: 1, port: 1, silent_ms: 0 },
      { ...lost, broker_id: 2, port: 2 },
    ],
    partitions: [],
    groups: [
      {
        group_id: 1,
        name: 'metadata',
        leader: 0,
        leaderless_ms: 60_000,
        unfit: null,
        unsettled: null,
        term: 4,
        commit: 18,
        last_index: 20,
        tail: [[18, 3]],
        voters: [1, 2],
        voters_outgoing: [],
        learners: [],
        move_id: 0,
        end: null,
        newest_at: null,
      },
    ],
    recoveries: [],
  }
  const plan = createPlan([{ address: '127.0.0.1:1', view }], new Date(0))
  const file = join(directory, 'plan.json')
  writeFileSync(file, `${JSON.stringify(plan, null, 2)}\n`)
  saveAgain(file, form)
  const options = {
    dataDirectory: directory,
    file,
    confirm: 'another',
    operator: 'o',
    say: () => undefined,
    fetchBroker: () => Promise.reject(new Error('nothing is asked')),
  }
  await expect(recoverApply(options)).rejects.toThrow(
    `the confirmation another does not match the plan id ${plan.id}`,
  )
})
