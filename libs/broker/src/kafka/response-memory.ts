export { ResponseMemory, type Sender } from '@sluice/service'
