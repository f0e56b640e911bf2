import type { QueueEvent } from '../queue/event-writer.js'

/**
 * Returns the event that ends the wait for the latest job with this id, if that job has completed. A producer and a worker
 * publish their events independently, so a job's `added` can follow its `completed`.
 */
export function completionAmong(events: readonly QueueEvent[], jobId: string): QueueEvent | undefined {
  let completion: QueueEvent | undefined
  let unfinishedCount = 0
  for (const [index, event] of events.entries()) {
    if (event['jobId'] !== jobId) continue
    const name = event['event']
    const isEnd = name === 'completed' || name === 'failed'
    if (isEnd || name === 'active' || (name === 'added' && unfinishedCount >= 0)) completion = undefined
    if (name === 'added') unfinishedCount = Math.min(unfinishedCount + 1, 1)
    if (isEnd) unfinishedCount = Math.max(unfinishedCount - 1, -1)
    // If the result was too large for its event, the preceding event rejects the wait, and is returned instead.
    const previous = events[index - 1]
    if (name === 'completed') completion = previous?.['event'] === `failed:${jobId}` ? previous : event
  }
  return completion
}
