import { Finding } from '../../swarm/journal.js'
import type { Track } from '../history.js'

export function jobFinding(check: string, { job, service }: Track, detail: string): Finding {
  return new Finding(
    check,
    { message: job.name },
    `${job.name} in ${job.topic}, group ${service.group}: ${detail}`,
  )
}
