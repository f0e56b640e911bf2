#!/usr/bin/env node
import { requireSupportedNode } from '@sluice/foundation'

// Runs before the dynamic import, because an unsupported Node version cannot load the other modules.
requireSupportedNode()
const { runCommandLine } = await import('./command-line.js')
await runCommandLine()
