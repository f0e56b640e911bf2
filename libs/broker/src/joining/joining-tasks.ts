import type { BackgroundTask } from '../background-tasks.js'
import type { Metadata } from '../metadata/open-metadata.js'
import type { ReplicaSet } from '../placement/replica-set.js'
import { PeerSearch, type PeerSearchParts } from './peer-search.js'

interface Needs extends Omit<PeerSearchParts, 'metadata'> {
  readonly metadata: Pick<Metadata, 'replica' | 'joins'>
  readonly replicas: Pick<ReplicaSet, 'moved'>
}

export function joiningTasks(needs: Needs): readonly BackgroundTask[] {
  const { replica, joins } = needs.metadata
  const search = new PeerSearch({ ...needs, metadata: replica })
  return [
    { name: 'search for moved brokers', everyMs: 1000, run: (signal) => search.round(signal) },
    {
      name: 'abandoned joins',
      everyMs: 200,
      isIdle: () => joins.isIdle,
      run: () => joins.round(needs.replicas),
    },
  ]
}
