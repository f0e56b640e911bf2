import { requireSupportedNode } from '@sluice/foundation'

// Before the modules below are loaded: an older Node cannot.
requireSupportedNode()
const [{ runService }, { startService }] = await Promise.all([
  import('@sluice/service'),
  import('@sluice/write-manager'),
])
await runService('write-manager', startService)
