#!/usr/bin/env node
// Entry point of `sluice` in the published package. In the repository, npm links `apps/cli/bin/sluice.js` instead.
import '../dist/apps/cli/dist/main.js'
