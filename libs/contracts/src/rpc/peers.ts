import { brokerRpc, noBytes } from '../calls/define-rpc.js'
import * as json from '../calls/json-shape.js'

const address = json.object({ id: json.positive, host: json.nonEmpty, port: json.positive })

export const PEER_RPCS = {
  /** The addresses at which a broker is connected to its peers. Since version 0.6.0. */
  CONNECTED_PEERS: brokerRpc({
    method: 253,
    retry: 'query',
    request: noBytes,
    response: json.object({ peers: json.array(address) }),
  }),
}
