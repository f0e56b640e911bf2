import { requireSupportedNode } from '@sluice/foundation'

// Before anything else is loaded: an older Node cannot load the rest.
requireSupportedNode()
await import('./run.js')
