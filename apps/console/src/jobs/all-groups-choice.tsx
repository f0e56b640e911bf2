export function AllGroupsChoice({
  verb,
  isChecked,
  onChange,
}: {
  readonly verb: string
  readonly isChecked: boolean
  readonly onChange: (isChecked: boolean) => void
}) {
  return (
    <label>
      <input type="checkbox" checked={isChecked} onChange={() => onChange(!isChecked)} />
      {verb} delayed jobs for every group
    </label>
  )
}
