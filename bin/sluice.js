#!/usr/bin/env node
// The command `sluice` of the package. In the repository, npm links the one of `apps/cli`.
import '../dist/apps/cli/dist/main.js'
