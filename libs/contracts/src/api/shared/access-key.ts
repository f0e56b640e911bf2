import Type from 'typebox'
import { DateTime, List, Nullable, Positive, Text } from '../../definition/response.js'

export const accessKeyDetails = {
  key_id: Text('Id of the key. It is the part of the key that is not secret.'),
  name: Nullable(Text('The label of the key.')),
  scopes: List(Type.String(), 'The scopes that the key grants.'),
  created_at: DateTime('When the key was created.'),
  expires_at: Nullable(DateTime('When the key expires, or `null` if it does not.')),
  calls_per_second: Nullable(Positive('The rate limit in requests per second, or `null` if there is none.')),
  burst: Nullable(Positive('Number of requests that are allowed at once after an idle period.')),
}
