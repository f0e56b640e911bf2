/*
 * The entry point `sluice/bullmq/register`, which Node preloads with `--import` or `--require`. It makes Sluice the default
 * backend of every copy of BullMQ 6 in the process, and warns of each copy whose queues stay on Redis.
 *
 * Programs such as npm inherit `NODE_OPTIONS` too. Until the first queue is created, this module therefore reads no setting,
 * and loads neither BullMQ nor the client library.
 */
import { createRequire } from 'node:module'
import type { BackendFactory } from 'bullmq'
import type * as Configured from './switching/configured-backend.js'
import { onConstruction } from './switching/construction.js'
import { loadedCopies, onRegistryLoaded } from './switching/copies.js'
import { Preload } from './switching/preload.js'

let configured: BackendFactory | undefined

/** Loads the backend on first use. It needs `require()`, because BullMQ calls a factory synchronously. */
const factory: BackendFactory = (...args) => {
  configured ??= (
    createRequire(import.meta.url)('./switching/configured-backend.js') as typeof Configured
  ).configuredBackend(process.env)
  return configured(...args)
}

const preload = new Preload(factory)
for (const { registry } of loadedCopies()) if (registry !== undefined) preload.switch(registry)
onRegistryLoaded((registry) => preload.switch(registry))
onConstruction((instance) => preload.watch(instance))
