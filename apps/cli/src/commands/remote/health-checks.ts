import type { Sluice } from '@sluice/client'

/** A row of the health table in an answer of the API. */
export interface HealthCheck {
  readonly type: 'broker' | 'producer' | 'consumer'
  readonly id: number
  readonly last_seen_at: string
  readonly status: 'alive' | 'dead'
  readonly since: string
  readonly reason: string
  /** Present while a broker cannot write to its database. */
  readonly flush_stall?: { readonly duration_ms: number; readonly reason: string }
}

export interface HealthQuery {
  readonly type?: HealthCheck['type']
  readonly status?: HealthCheck['status']
}

/** All pages of the table. */
export async function allChecks(sluice: Sluice, query: HealthQuery): Promise<readonly HealthCheck[]> {
  const checks: HealthCheck[] = []
  let after: string | null = null
  do {
    const page = await checksAfter(sluice, query, { after, limit: 10_000 })
    checks.push(...page.rows)
    after = page.next
  } while (after !== null)
  return checks
}

/** The row of one broker, producer or consumer; undefined when there is none. */
export async function checkOf(
  sluice: Sluice,
  type: HealthCheck['type'],
  id: number,
): Promise<HealthCheck | undefined> {
  // The rows are in the order of their ids.
  const after = id > 1 ? `${type}/${id - 1}` : null
  const { rows } = await checksAfter(sluice, { type }, { after, limit: 1 })
  return rows.find((row) => row.id === id)
}

async function checksAfter(
  sluice: Sluice,
  { type, status }: HealthQuery,
  { after, limit }: { readonly after: string | null; readonly limit: number },
): Promise<{ readonly rows: readonly HealthCheck[]; readonly next: string | null }> {
  const fields = new URLSearchParams({
    limit: String(limit),
    ...(type && { type }),
    ...(status && { status }),
    ...(after !== null && { after }),
  })
  const answer = await sluice.request('GET', `/health-checks?${fields.toString()}`)
  return {
    rows: answer['health_checks'] as readonly HealthCheck[],
    next: answer['next_after'] as string | null,
  }
}
