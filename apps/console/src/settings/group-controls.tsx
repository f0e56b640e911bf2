import { Fold } from '../parts/fold.js'
import { Allowed } from '../permissions.js'
import { type GroupParts, GroupSettings } from './group-settings.js'
import { MoveGroup } from './move-group.js'

export function GroupControls(parts: GroupParts) {
  const { topic } = parts.topic
  return (
    <div class="panels">
      <Allowed to="alterGroup" topic={topic}>
        <Fold kind="panel" summary="Edit settings">
          <GroupSettings {...parts} />
        </Fold>
      </Allowed>
      <Allowed to="seek" topic={topic}>
        <Fold kind="panel" summary="Move to an offset or time">
          <MoveGroup {...parts} />
        </Fold>
      </Allowed>
    </div>
  )
}
