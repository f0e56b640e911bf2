import { Option } from 'commander'

/** The `--data-dir` flag, which every command that works on a local cluster has. */
export function dataDirOption(): Option {
  return new Option(
    '--data-dir <path>',
    'data directory of the cluster (SLUICE_DATA_DIR; default: ./.sluice)',
  )
}
