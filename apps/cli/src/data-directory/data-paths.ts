import { join } from 'node:path'

export interface DataPaths {
  readonly directory: string
  readonly lock: string
  readonly clusterFile: string
  readonly logs: string
  readonly postgres: string
  /** The admin key file, which exists if `sluice start` has turned access control on. */
  readonly adminKey: string
  readonly clusterSecret: string
  /** Only a machine of a cluster has this file. */
  readonly joinToken: string
  /** The private key and the certificate of the cluster's CA. Only an encrypted machine has this file and the next two. */
  readonly caKey: string
  /** The CA's certificate alone, for clients. */
  readonly caCertificate: string
  /** The machine's private key and certificate, in one file so that a renewal is atomic. */
  readonly machineCertificate: string
  /** Marker file that exists while a restore into the directory is incomplete. */
  readonly unfinishedRestore: string
}

export function dataPaths(directory: string): DataPaths {
  return {
    directory,
    lock: join(directory, 'sluice.lock'),
    clusterFile: join(directory, 'cluster.json'),
    logs: join(directory, 'logs'),
    postgres: join(directory, 'postgres'),
    adminKey: join(directory, 'admin.key'),
    clusterSecret: join(directory, 'cluster.secret'),
    joinToken: join(directory, 'join-token'),
    caKey: join(directory, 'ca.key'),
    caCertificate: join(directory, 'ca.pem'),
    machineCertificate: join(directory, 'machine.pem'),
    unfinishedRestore: join(directory, 'unfinished-restore'),
  }
}
