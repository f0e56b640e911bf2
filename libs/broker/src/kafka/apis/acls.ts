import type { AccessControl } from '@sluice/access'
import { parseScope, transactPatternOf } from '@sluice/contracts'
import { Task } from '@sluice/foundation'
import { DESCRIBE_ACLS, ErrorCode, type RequestOf } from '@sluice/kafka-protocol'
import type { AccessKey } from '@sluice/metadata'
import { handle, type Handler } from '../handler.js'
import { attempt, KafkaError } from '../kafka-errors.js'
import type { KafkaParts } from '../kafka-parts.js'

type Filter = RequestOf<typeof DESCRIBE_ACLS>

interface Resource {
  readonly resourceType: number
  readonly resourceName: string
  readonly patternType: number
}

interface Permission extends Resource {
  readonly operation: number
}

interface ResourceAcls extends Resource {
  readonly acls: { principal: string; host: string; operation: number; permissionType: number }[]
}

// Kafka's numbers. In every field of a filter, 1 matches any value.
const ANY = 1
const ALLOW = 3
const PATTERN = { match: 2, literal: 3, prefixed: 4 }
const OPERATION = { admin: 2, consume: 3, publish: 4, view: 8 }
const ALL_TOPICS: Resource = { resourceType: 2, resourceName: '*', patternType: PATTERN.literal }
const ALL_GROUPS: Resource = { ...ALL_TOPICS, resourceType: 3 }
const ALL_TRANSACTIONAL_IDS: Resource = { ...ALL_TOPICS, resourceType: 5 }
const CLUSTER: Resource = { resourceType: 4, resourceName: 'kafka-cluster', patternType: PATTERN.literal }

const ACLS_MAX = 20_000

/** Returns the handler that shows the scopes of access keys as ACLs. */
export function aclHandler({ source, topics, clock }: KafkaParts, control: AccessControl): Handler {
  return handle(DESCRIBE_ACLS, (filter, { access, tenant, signal }) =>
    attempt(async () => {
      if (!access.mayView)
        throw new KafkaError(ErrorCode.CLUSTER_AUTHORIZATION_FAILED, 'This request needs the scope view.')
      if (!control.isOn)
        throw new KafkaError(ErrorCode.SECURITY_DISABLED, 'This cluster has no access control.')
      await topics.refresh()
      const task = new Task('Kafka ACLs', { owner: tenant, signal })
      if (task.isDue()) await task.yield()
      const now = clock.now()
      const keys = source.state.accessKeys().filter(({ expiresAt = Infinity }) => expiresAt > now)
      return { resources: await aclsOf(keys, filter, task) }
    }),
  )
}

async function aclsOf(
  keys: readonly AccessKey[],
  filter: Filter,
  task: Task,
): Promise<readonly ResourceAcls[]> {
  if ((filter.hostFilter ?? '*') !== '*' || ![ANY, ALLOW].includes(filter.permissionType)) return []
  const resources = new Map<string, ResourceAcls>()
  let count = 0
  for (const { id, scopes } of keys) {
    // MirrorMaker copies ACLs to other clusters, where a key's name could belong to another user.
    const principal = `User:${id}`
    if ((filter.principalFilter ?? principal) !== principal) continue
    if (task.isDue(scopes.length)) await task.yield()
    for (const { operation, ...resource } of scopes
      .flatMap(permissionsOf)
      .filter((one) => matches(one, filter))) {
      if (++count > ACLS_MAX)
        throw new KafkaError(
          ErrorCode.POLICY_VIOLATION,
          `More than ${ACLS_MAX} ACLs match. Filter by topic or by principal.`,
        )
      const name = Object.values(resource).join()
      if (!resources.has(name)) resources.set(name, { ...resource, acls: [] })
      resources.get(name)!.acls.push({ principal, host: '*', operation, permissionType: ALLOW })
    }
  }
  return [...resources.values()]
}

function permissionsOf(scope: string): readonly Permission[] {
  if (scope === 'view' || scope === 'admin:*') {
    const operation = scope === 'view' ? OPERATION.view : OPERATION.admin
    return [ALL_TOPICS, ALL_GROUPS, CLUSTER].map((resource) => ({ ...resource, operation }))
  }
  const ids = transactPatternOf(scope)
  if (ids !== undefined) return [{ ...narrowed(ALL_TRANSACTIONAL_IDS, ids), operation: OPERATION.publish }]
  const parsed = parseScope(scope)
  if (parsed === undefined) return []
  return [{ ...narrowed(ALL_TOPICS, parsed.pattern), operation: OPERATION[parsed.verb] }]
}

function narrowed(all: Resource, pattern: string): Resource {
  return pattern !== '*' && pattern.endsWith('*')
    ? { ...all, resourceName: pattern.slice(0, -1), patternType: PATTERN.prefixed }
    : { ...all, resourceName: pattern }
}

function matches(
  { resourceType, resourceName, patternType, operation }: Permission,
  filter: Filter,
): boolean {
  if (![ANY, resourceType].includes(filter.resourceTypeFilter)) return false
  if (![ANY, operation].includes(filter.operation)) return false
  const name = filter.resourceNameFilter ?? resourceName
  if (filter.patternTypeFilter !== PATTERN.match)
    return name === resourceName && [ANY, patternType].includes(filter.patternTypeFilter)
  return patternType === PATTERN.prefixed ? name.startsWith(resourceName) : [name, '*'].includes(resourceName)
}
