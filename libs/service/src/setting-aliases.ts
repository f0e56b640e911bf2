/** An earlier name of a setting, which keeps working. */
export interface SettingAlias {
  readonly name: string
  /** Maps the alias's values to the setting's values, if they differ. */
  readonly values?: Readonly<Record<string, string>>
}

/** The aliases, by the standard name of their setting. `EnvReader` resolves them. */
export const SETTING_ALIASES: Readonly<Record<string, SettingAlias>> = {
  SLUICE_PARTITION_TIMEOUT_MS: { name: 'SLUICE_PARTITION_PATIENCE_MS' },
  SLUICE_RESPONSE_BYTES_MAX: { name: 'SLUICE_ANSWER_BYTES_MAX' },
  LOAD_BALANCER_RESPONSE_BYTES_MAX: { name: 'LOAD_BALANCER_ANSWER_BYTES_MAX' },
  SLUICE_TLS_OPTIONAL: { name: 'SLUICE_TLS_PLAIN', values: { refused: 'false', taken: 'true' } },
}
