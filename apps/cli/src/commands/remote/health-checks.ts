import type { Sluice } from '@sluice/client'

/** A row of the health table, as the API returns it. */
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

/** Fetches all pages of the health table. */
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

/** Returns the health row of one broker, producer or consumer, or undefined if there is none. */
export async function checkOf(
  sluice: Sluice,
  type: HealthCheck['type'],
  id: number,
): Promise<HealthCheck | undefined> {
  // Rows are sorted by id.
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
