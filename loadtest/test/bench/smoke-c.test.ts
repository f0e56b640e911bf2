import { testSmokeRuns } from './smoke-tests.js'

testSmokeRuns('c')
