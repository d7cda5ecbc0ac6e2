// Backup and restore (Docs/Operating/Backup.md, Docs/Decisions/0052).
//
// A *full* backup is a scan of all tables at a pinned snapshot. An *incremental* backup is a stretch of the change feed
// that ends at a checkpoint. The state at any timestamp is an earlier full backup plus the changes up to that timestamp.
//
//     BackupWriter ─► BackupArchive ─► BackupStorage
//     FullBackup      names, envelopes   a directory or S3
//     ChangeArchiver  and manifests
//
//     RestorePlanner ─► Restorer ─┬─► ClusterRestore ───┬─► TableLoader ─► BatchWriter         (Docs/Decisions/0119)
//     SQLMetadata                 └─► SQLObjectRestore ─┘
//
// - Format/: the envelope of a file, its records, and manifests.
// - Storage/: directories and S3.
// - Times/: the mapping from times to timestamps.
// - Results/: what the cluster records about its backups.
// - Restore/: the restore of a cluster, or of single objects of SQL.
// - History/: the restore of a table from the cluster's retained history, without a backup.
//
// # Invariants
//
// 1. A backup exists if and only if its manifest does. The manifest is written after its data files, and removed before them.
// 2. Data files without a manifest exist only together with their backup's `.pending` file. Any others show that a manifest
//    was lost.
// 3. The subscription is acknowledged only up to a timestamp that a manifest covers.
