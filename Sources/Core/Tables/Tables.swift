// Tables: the state machine that a shard runs.
//
// # Purpose
//
// A shard replicates opaque commands (Raft) and stores opaque keys and values (Store). This target gives them meaning,
// with the keys and rows of the Schema target: it defines the catalog, commands and replies. The deterministic
// `ShardMachine.apply` turns one command into changes to the tree.
//
// # The path of a write
//
//     PUT /v1/tables/packages/rows/bash  {"size": 7}
//       │  Catalog.table(named:)                      name → Table (description and layout), in memory
//       │  CommandWriter.put                          path → key bytes, JSON → row bytes, one command
//       ▼  … the log …
//     ShardMachine.apply(command, version, store)     stage: find, evaluate, prepare; PageMissing → load, retry
//       │                                             commit: change the tree; cannot fail
//       ▼
//     CommandResult                                   created(version), conditionFailed(current), …
//
// Reads are similar: `ReadWriter` encodes a request, and `ShardMachine.read` returns the rows. Typed requests
// (`Typed/`) arrive with encoded keys and rows, and get binary rows back instead of JSON.
//
// # Concepts, from the bottom up
//
// - *Catalog*: the tables of a shard. The first shard holds the system tables. (`Catalog/`)
// - *Shared shard*: a shard that holds the tables of a colocation group, and their definitions. Every other user shard
//   holds one table. (`Colocation/`)
// - *State key*: kind byte, table id, key. *Stored value*: version, row. (`Catalog/StateKey.swift`)
// - *Command* and *command result*: versioned binary formats. (`Commands/`)
// - *MVCC history*: retained row versions, their garbage collection, and pinned snapshots. (`MVCC/`)
// - *Span*: the keys that a shard owns. *Job*: the catalog's record of a split, detach, merge or move. (`Shards/`)
// - *Idempotency record*: the outcome of a write that may be retried. (`Idempotency/`)
// - *Intent*, *participant* and *transaction record*: a shard's part in transactions. (`Transactions/`)
// - *Run*: sorted writes that become intents without locks, for loads of any size. (`Runs/`)
// - *Counter* and *rule*: the stored state of a sequence of SQL, and the arithmetic of its values. (`Sequences/`)
// - *Change index* and *subscription*: the changes that feeds read, and the claims that retain them. (`Changes/`)
// - *Staged batch*: a batch that is too large for one command, divided into parts. (`Batches/`)
// - *Lock mode* and *stored lock*: the conflicts between row locks, and the locks of large transactions. (`RowLocks/`)
// - *Part*: one shard's prepare in a commit that takes one replication round. (`ParallelCommit/`)
// - *Lane lease*: shows that a lane is alive, and so keeps its sessions' advisory locks valid. (`LaneLeases/`)
// - *Replica rule*: the number of replicas of a database or a table, as the scheduler sees it. (`ReplicaCounts/`)
// - *Backup result*: how the last backup, verification or rehearsal of a destination has ended. (`Backups/`)
// - *Pointer*: refers to a value of SQL that is stored outside its row. (`LargeValues/`)
//
// Docs/Internals/Formats-tables.md documents the byte layouts, and golden tests fail when they change.
//
// # Components
//
// `ShardMachine` dispatches a command and commits its changes. A component never sees the machine. It stages commands
// through a `StagingArea`, or reads through a `ShardView`. Its state is the entries of its kinds in the tree, and its
// part of the totals or the catalog.
//
//     folder         stages commands                                 reads
//     Apply          RowOperations
//     Prefetch                                                       CommandPrefetch
//     Reads                                                          RowReader, DirectReader, SnapshotReader
//     Catalog        TableCommands, MembershipCommands, SystemRows
//     MVCC           VersionWriter, HistoryCollector, PinCommands    Snapshot, VersionSearches, ChangedKeyLog
//     Idempotency    IdempotentWrites                                IdempotencyReader
//     Batches        StagedBatchCommands
//     Transactions   TransactionCommands, TransactionEntryWriter,    TransactionReader, TransactionLookup
//                    OnePhaseCommit
//     Runs           RunStager, RunResolver
//     TableFences    TableFenceCommands
//     TableLocks     TableLockCommands                               TableLockLookup
//     Scans                                                          BlockScanner, CellLocator
//     Pushdown                                                       ScanEvaluator, ScanRunner
//     Surveys                                                        RangeSurveyor
//     Changes        ChangeCapture, SubscriptionCommands             ChangeIndexReader
//     Shards         JobCommands, SpanCommands                       MergeChunkReader
//     Colocation     SharedTableCommands
//     Datacenters    LinkCommands, ReplicatedRowWriter
//     Upgrades       UpgradeCommands
//     Settings       SettingCommands
//     ReplicaCounts  ReplicaRuleCommands
//
// # Invariants
//
// 1. `apply` reads only the command and the shard's own state, so replicas that apply the same log are identical.
// 2. `apply` changes nothing before its last possible `PageMissing`, and nothing at all when it rejects a command.
//    Only a `SplitTally` keeps its progress, which does not change the result of the retry.
// 3. The in-memory catalog equals what `ShardMachine.restore` would load from the tree.
// 4. `totals.stateHash` is the sum modulo 2^64 of `entryHash` over every key and value of the shard.
// 5. Every row in the tree was validated against its table's layout when it was applied, so readers may trap on an
//    invalid row.
//
// # Limitations
//
// An existing table's schema cannot be changed, so its schema version is always 1. MVCC covers rows but not tables: a
// snapshot does not keep a dropped table readable. Text sorts by its UTF-8 bytes, without collation.
