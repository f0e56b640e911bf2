export { sentBytesOf } from '@sluice/service'
