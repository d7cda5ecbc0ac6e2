alter database filestore replicas 5
