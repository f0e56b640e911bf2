import { readFileSync } from 'node:fs'
import path from 'node:path'
import { crc32 } from '@node-rs/crc32'
import { messageOf, SeededRandom } from '@sluice/foundation'
import { copyFixture, type Fixture, type Workplace } from './fixture.js'
import { HostedCluster } from './hosted-cluster.js'
import {
  type Findings,
  leadershipFault,
  NAMES_DAMAGE,
  openDamage,
  runProbes,
  settle,
  Unsettled,
  verificationFault,
} from './oracle.js'
import { clientProbes, readViews } from './probes.js'
import { type DamageKind, planDamage, type Relation } from './relations.js'
import { type BrokerStorage, keyOfRow } from './storage.js'

export interface DamageCase {
  readonly relation: Relation
  readonly kind: DamageKind
  readonly seed: number
}

export interface DamageVerdict {
  /**
   * - `unchanged`: the file has no page that this kind of damage could change.
   * - `harmless`: every result is right, and the broker has not noticed the damage. On three brokers, the table's rows are right too.
   * - `repaired`: every result is right, and the broker has noticed it.
   * - `named`: every result of a single broker is right, or an error that names the damage.
   */
  readonly outcome: 'unchanged' | 'harmless' | 'repaired' | 'named' | 'FAILED'
  readonly details: readonly string[]
}

/**
 * Damages one file in a copy of a stopped cluster, starts the copy, and checks what clients see.
 *
 * The cluster's Raft logs are truncated, so a replay cannot hide the damage. Brokers 2 and 3 are in maintenance, so broker
 * 1 must lead every partition. Clients read messages, jobs, results, schedules and offsets, resend publishes, and try
 * revoked access keys. Their results must equal those of an intact copy, and so must the SQL views after the replicas are
 * verified.
 *
 * A case fails at a wrong result, a crash, or a wait of more than 30 seconds. Only a single broker may report the damage as
 * unrepaired, in health and in its errors, which must then name it also after a restart.
 */
export async function runCase(
  workplace: Workplace,
  fixture: Fixture,
  { relation, kind, seed }: DamageCase,
): Promise<DamageVerdict> {
  const { current, older, brokerCount } = fixture
  const olderFile = older.relations.find(({ name }) => name === relation.name)?.file
  const files = {
    current: path.join(current.directory, relation.file),
    older: olderFile && path.join(older.directory, olderFile),
  }
  const damage = await planDamage(
    relation,
    kind,
    files,
    new SeededRandom(crc32(`${seed} ${relation.name} ${kind}`)),
  )
  if (damage === undefined) return { outcome: 'unchanged', details: [] }
  const storages = await copyFixture(workplace, brokerCount)
  await damage.apply(path.join(await storages[0]!.databaseDirectory(), relation.file))

  const run = async (now: number): Promise<Findings> => {
    const findings: Findings = { faults: [], namedErrors: [] }
    try {
      await HostedCluster.run({ ...workplace, storages, now }, (cluster) =>
        examine(cluster, fixture, findings),
      )
    } catch (error) {
      const isNamed =
        brokerCount === 1 && !(error instanceof Unsettled) && NAMES_DAMAGE.test(messageOf(error))
      findings[isNamed ? 'namedErrors' : 'faults'].push(messageOf(error))
    }
    return findings
  }
  const { faults, namedErrors } = await run(fixture.startAt)
  // A restart must not turn damage that was found into missing rows that count as facts.
  if (faults.length === 0 && namedErrors.length > 0)
    faults.push(...(await run(Date.now())).faults.map((fault) => `after a restart: ${fault}`))
  if (faults.length > 0) return { outcome: 'FAILED', details: [damage.description, ...faults] }
  if (namedErrors.length > 0) return { outcome: 'named', details: [damage.description, namedErrors[0]!] }
  const isNoticed = /damage|database has lost/.test(readFileSync(workplace.logFile, 'utf8'))
  if (isNoticed) return { outcome: 'repaired', details: [damage.description] }
  const fault =
    brokerCount === 1 ? undefined : await rowFault(storages[0]!, relation, fixture).catch(messageOf)
  if (fault === undefined) return { outcome: 'harmless', details: [damage.description] }
  return { outcome: 'FAILED', details: [damage.description, `unnoticed after verify: ${fault}`] }
}

async function rowFault(
  storage: BrokerStorage,
  { table }: Relation,
  { rows }: Fixture,
): Promise<string | undefined> {
  const stored = await storage.rowsOf(table)
  // Which rows a run updates depends on its timing, as with the heartbeats in health_checks.
  const updated = new Set([...(await storage.rowsOf(table, { isWritten: true }))].map(keyOfRow))
  // So does the expiry of a tombstone, which also deletes its proof.
  const missing =
    table === 'row_proofs'
      ? await storage.missingProofCount()
      : rows[table]!.kept.filter((row) => !stored.has(row) && !updated.has(keyOfRow(row))).length
  const outdated = rows[table]!.gone.filter((row) => stored.has(row)).length
  return missing + outdated === 0
    ? undefined
    : `${table} has ${missing} missing and ${outdated} outdated rows`
}

async function examine(cluster: HostedCluster, fixture: Fixture, findings: Findings): Promise<void> {
  const isAlone = fixture.brokerCount === 1
  if (!isAlone) await untilLeading(cluster, fixture)
  Object.assign(
    findings,
    await runProbes(cluster, clientProbes(cluster, fixture.rounds), { results: fixture.results, isAlone }),
  )
  if (findings.faults.length > 0) return
  if (findings.namedErrors.length > 0)
    return settle(async () =>
      (await openDamage(cluster)) === undefined ? 'health reports no damage' : undefined,
    )
  await settle(async () => {
    const fault = await leadershipFault(cluster, fixture.partitions)
      .then((found) => found ?? verificationFault(cluster))
      .then((found) => found ?? viewFault(cluster, fixture))
      .catch(messageOf)
    const reported = await openDamage(cluster)
    if (!isAlone || reported?.severity !== 'error') return fault ?? reported?.detail
    findings.namedErrors.push(`health: ${reported.detail}`)
    return undefined
  })
}

/** A broker whose database has failed for a few seconds leads again only after a probation of 30 seconds (ADR 46). */
async function untilLeading(cluster: HostedCluster, { partitions }: Fixture): Promise<void> {
  const lead = (): Promise<void> => settle(() => leadershipFault(cluster, partitions))
  await lead().catch((error: unknown) => {
    if (!/"brokerId":1,"impairment":"database"/.test(cluster.log)) throw error
    return lead()
  })
}

async function viewFault(cluster: HostedCluster, { views }: Fixture): Promise<string | undefined> {
  const { database } = await cluster.status()
  if (database !== 'ok') return `the database is ${database}`
  const different = Object.entries(await readViews(cluster.storages[0]!)).find(
    ([name, digest]) => digest !== views[name],
  )
  return different && `SQL: ${different.join(' has ')} instead of ${views[different[0]]}`
}
