import { Finding } from '../../swarm/journal.js'
import type { Call, Service } from '../history.js'
import type { Observation } from '../observation.js'

/**
 * Returns the time since which a topic has certainly been paused at `at`, or Infinity. It is -Infinity for a pause from
 * before the latest observation, which also covers the topics that have joined since.
 */
export function pausedSince(calls: readonly Call[], service: Service, topic: string, at: number): number {
  const own = calls.filter((call) => call.service === service && call.startedAt <= at)
  const resumedUntil = lastEndOf(own, 'resume')
  if (service.wasPaused && resumedUntil === -Infinity) return -Infinity
  const pauses = own.filter(
    (call) => isConfirmedAfter(call, 'pause', resumedUntil) && call.topics.includes(topic),
  )
  return Math.min(...pauses.map(({ endedAt }) => endedAt))
}

/** `isPaused()` follows the last pause or resume, unless they overlap. */
export function checkPause(calls: readonly Call[], { service, isPaused, startedAt }: Observation): void {
  const own = calls.filter((call) => call.service === service)
  const pausedUntil = lastEndOf(own, 'pause')
  const isWrong = isPaused
    ? (!service.wasPaused && pausedUntil === -Infinity) ||
      own.some((call) => isConfirmedAfter(call, 'resume', pausedUntil))
    : service.topics.every((topic) => pausedSince(calls, service, topic, startedAt) < Infinity)
  if (isWrong) throw new Finding('pause-state', {}, `isPaused() of ${service.group} returns ${isPaused}`)
}

/** A call with an unknown outcome can take effect after its end. */
function lastEndOf(calls: readonly Call[], effect: 'pause' | 'resume'): number {
  const found = calls.filter((call) => call.effect === effect && call.outcome !== 'no')
  return Math.max(...found.map(({ outcome, endedAt }) => (outcome === 'unknown' ? Infinity : endedAt)))
}

function isConfirmedAfter(call: Call, effect: 'pause' | 'resume', time: number): boolean {
  return call.effect === effect && call.outcome === 'confirmed' && call.startedAt > time
}
