// SQLSubscriber: follows the publications of a PostgreSQL server, the *source* (Docs/SQL/Subscriptions.md, Docs/Decisions/0153).
//
//     SubscriptionEditor ─► the stored definition ─► SubscriptionLauncher ─► SubscriptionWorker
//     CREATE, ALTER, DROP                            one on each node        │ FirstCopy        COPY into the bulk path
//                                                                            └ ChangeStream     groups transactions, acknowledges
//                                                                              └ ChangeApplier  groups changes by table
//                                                                                └ TargetTable  finds and writes rows
//
// - Commands/: the statements and their options.
// - Jobs/: which node runs a subscription, its retries, and its stop.
// - Source/: the connection to the source, and the messages of `pgoutput`.
// - Apply/: the first copy, and the changes after it.
//
// Launchers and workers are sessions. A worker stays off the lane, because libpq may block. The simulator does not link this module.
//
// # Invariants
//
// 1. A commit contains whole source transactions and the LSN after them. It fails unless the stored position is still the one that
//    its worker has written last. Nothing is therefore applied twice, however many workers run.
// 2. The source is told only of LSNs that are stored. A slot that is ahead of the stored LSN has thus lost changes.
// 3. A table's rows and the LSN of their snapshot are committed together. Its changes below that LSN are ignored.
// 4. A change that cannot be applied is skipped only by ALTER SUBSCRIPTION … SKIP.
