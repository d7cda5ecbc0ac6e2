// The state of one lane, and the components that serve its requests and store its replicas. Calls among them can be inlined.
// A component holds only those of its own layer and of lower ones, and calls upward through `NodeHooks`. From the top:
//
//     Repair, Storage, Startup             snapshots and corrupt replicas, checkpoints and disk space, recovery
//     Settings                             cluster settings, the election timeout, the encryption of joining nodes
//     Sessions, TableLocks, ChangeReports  the requests of SQL sessions; which shards have changed
//     ReplicaReads                         linearizable reads on followers
//     RemoteLocks                          in the same layer: fewer and cheaper lock requests to other lanes
//     Transactions, TableFences            coordinators, row locks, the resolution of intents, sequences, the fences of tables
//     LockReclaim                          in the same layer: row locks after a change of leader
//     CachedTables                         in the same layer: leases on small tables, and the foreign keys that rely on them
//     Replication, Reads, MVCC, LockDrain  the data path, leadership transfers
//     Pacing                               in the same layer: when the commands of large work are proposed
//     Routing, Peers, Rendering            pending requests, links, reply bodies
//     Clock                                in the same layer: the cluster's time
//     Core, DiskPool, Tracing, Wire        the lane, its replicas, page reads, free space and its loans, spans, codecs
//     Turns                                the budget of a turn, and the tasks that run at its end
//     Shares                               the fair pool and the queue by which roles divide a limited resource
//
// # The life of a write
//
//     requested ──► plan (parse against the table, encode a command) ──► batch of this turn
//     turnEnded ──► timestamps ──► one entry ──► Raft ──► persist effect ─► Journal ──► one durable write ─┐
//                                                 └─────► appends to the followers ──► their journals ─────┤
//     committed ◄───────────────────────────────────────────────────────────────── a majority has it ◄─────┘
//         └──► apply, command by command ──► replies, in the same turn
//
// A node that does not lead the shard forwards the request unchanged. The leader parses and executes it, and the reply
// returns along the same path. Every decision about a schema is therefore made by the one replica that has applied
// everything. A request for an unknown table goes to the leader of the system shard, because the table may have just
// been created.
//
// # Reads
//
// While its lease is valid and all committed entries are applied, the leader serves reads directly from its applied
// state. Otherwise Raft confirms the leadership with a read-index round, and the read waits until that index is
// applied. A follower asks the leader for that index, and then reads its own replica (`ReplicaReader`).
