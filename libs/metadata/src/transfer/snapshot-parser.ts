import type { ConsumerInfo, HealthCheck, ProducerInfo } from '../entities/entities.js'
import { MetadataState } from '../state/metadata-state.js'
import { restored } from '../state/snapshot.js'
import { ClusterTables } from '../state/tables.js'
import { LargeJsonParser } from './large-json.js'

/** Builds the metadata from a snapshot's JSON as it arrives, so that its clients never all exist as objects. */
export class SnapshotParser {
  readonly #tables = new ClusterTables()
  readonly #json = new LargeJsonParser({
    producers: (row) => this.#tables.producers.put(row as ProducerInfo),
    consumers: (row) => this.#tables.consumers.put(row as ConsumerInfo),
    healthChecks: (row) => this.#tables.health.put(row as HealthCheck),
  })

  write(bytes: Uint8Array): void {
    this.#json.write(bytes)
  }

  /** @throws BrokerError UNSUPPORTED_VERSION if a newer version wrote the snapshot */
  end(): MetadataState {
    const { version, tables } = restored(this.#json.end(), this.#tables)
    return new MetadataState(version, tables)
  }
}
