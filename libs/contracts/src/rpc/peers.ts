import { brokerRpc, noBytes } from '../calls/define-rpc.js'
import * as json from '../calls/json-shape.js'

const address = json.object({ id: json.positive, host: json.nonEmpty, port: json.positive })

const manager = json.object({ id: json.string, host: json.string, version: json.string })
export type ConnectedManager = json.Of<typeof manager>

export const PEER_RPCS = {
  /** The addresses at which a broker is connected to its peers. */
  CONNECTED_PEERS: brokerRpc({
    method: 253,
    retry: 'query',
    isCommonPath: true,
    request: noBytes,
    response: json.object({ peers: json.array(address) }),
  }),
  /** The managers that are connected to a broker. */
  CONNECTED_MANAGERS: brokerRpc({
    method: 254,
    retry: 'query',
    request: noBytes,
    response: json.array(manager),
  }),
}
