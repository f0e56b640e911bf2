import { testSmokeRuns } from './smoke-tests.js'

testSmokeRuns('a')
