// SQLSession: the state of sessions, transactions and statements, and the rules that connect them.
//
// # Four lifetimes
//
//     SQLEngine              a lane         the cached catalogs and policy, plans, results, memory
//     └ SessionState         a connection   the components below, and sequences' last values
//       ├ SQLTransaction     a transaction  its catalog, its locks on descriptors, savepoints, deferred checks
//       └ StatementContext   a statement    how it reads, the role as which it acts, its counters
//
// Statements nest: the action of a foreign key is a statement inside the one that deleted the row. Their contexts are therefore
// on a `StatementStack`. A context is also all that functions, the planner and the executor get, each by its own protocol.
// Only the system functions also get the session. Services without a `Session`, such as the row API, use the bottom context.
//
// # The components of a session
//
//     NodeClient             requests, retries, the directory and autonomous transactions
//     SessionIdentity        the users, the database and the process ID
//     SessionSettings        the values of parameters
//     SessionAccess          the checks of privileges
//     Notices                the notices for the client
//
// `Cursors`, `AdvisoryLocks`, `TemporaryObjects`, `SessionNotifications` and `SessionMonitoring` also follow commits, rollbacks
// and savepoints, each as a `TransactionParticipant`. A function takes the components that it uses (Docs/Decisions/0170).
//
// # Keeping plans valid without extra requests
//
// A statement is planned with the engine's cached catalog, which may be out of date. `SQLTransaction.prepare` arranges for the
// statement's first request to also compare the catalog's version, and to lock the descriptors of the tables that it changes. If
// either has changed, the request fails with `StaleCatalog`. The catalog is then loaded, and the statement is planned again. A
// later check can fail too, such as the lock on a partition. `SQLTransaction.replanning` repeats no statement that has had an effect.
//
// - Client/: `Session` has a method for each message of PostgreSQL's protocol. It keeps the portals, and gives each
//   statement a context. `StatementDispatcher` starts a statement, plans it again if the catalog has changed, and retries it
//   after a conflict if it is the whole transaction. `TransactionBlocks` runs BEGIN, COMMIT and the savepoints.
// - Repetition/: the effects after which a statement cannot be repeated, and the switch that tests this.
// - Authority/: for whom a session works, and whose code may run as which role.
// - Idempotency/: runs a statement with an idempotency key.
// - Copy/: the formats of COPY.
// - Replication/: the commands of a replication connection.
// - Explain/: plans as text.
// - Changes/: the large values of changed rows, for logical decoding and the feeds of the row API, and what those feeds need
//   from a schema change.
// - State/: the engine, the session with its identity and its client of the node, settings, notices and cursors.
// - Transaction/: the transaction, with its catalog, its table locks and its savepoints.
// - AdvisoryLocks/: the advisory locks of a session and of its transaction.
// - Catalog/: loading a catalog, committing changes of it, and what they leave for the sweeper. `InheritedRecords` has the
//   idempotency records of a converted table, and `SystemRowCache` the recent reads of system tables.
// - CatalogMemory/: the budget of the catalogs and of the access policy, and the lane's cache of catalogs.
// - Snapshots/: what a transaction that keeps one snapshot does about the schema changes since then.
// - Past/: reads at an earlier time, and who may make them.
// - Statement/: prepared statements, portals, contexts and the timer.
// - Routines/: the invocation of functions and procedures, the statements inside them, and bodies in SQL.
// - PlanCache/: the plans that the sessions of a lane share, and the scopes in which they are valid.
// - PlanHints/: finds the hints of a statement, and has the script of the extension `pg_hint_plan`.
// - Access/: reading and changing the access policy, and the checks of privileges.
// - Audit/: the audit log.
// - ForeignKeys/: the checks and actions of foreign keys.
// - Sequences/: `nextval` and its relatives.
// - TransactionIDs/ and SystemColumns/: the IDs and snapshots of transactions, and the handles behind `ctid`.
// - Subscriptions/: the stored records of subscriptions, which the module SQLSubscriber runs.
// - Expiry/: the list of the databases in which rows expire.
// - Rewrites/: the records of the jobs of online rewrites, and the calls of their procedures.
// - ResultCache/: the results of recent queries, and their validation.
// - TextSearch/: the dictionaries that a session has loaded.
// - Monitoring/: statement statistics, slow statements, sessions' activity and spans.
// - Names/: translates between the names of stored tables and the names that users know.
// - Notifications/: LISTEN and NOTIFY.
// - Routing/: finds the leaders of a table, and describes its partitions, for clients that route their own calls.
// - Tenants/: samples the partition keys that sessions use.
// - ReplicaCounts/: changes the numbers of replicas in the access policy, and copies them to the system shard.
// - Parameters/: the units of parameters, a session's defaults, and PostgreSQL's tuning parameters.
// - Partitions/: the marks of rows that have moved to another partition.
// - TableFences/: stops the node's own path to a table while a lock or a definition requires that.
// - TableLocks/: the locks on descriptors and other rows of the catalog.
// - Extensions/: the files of the extensions that are not built in, and the state of a running script.
// - Temporary/: a session's temporary objects.
// - Triggers/: fires triggers, and has the built-in trigger functions.
//
// `SessionHost` is the only way to the node. The engine holds the only ways to the modules above: `BuiltInCatalog`,
// `DefinitionCommands`, `ProceduralLanguage`, `SlotProvider` and `SubscriptionCommands`.
//
// # Invariants
//
// 1. A session and everything below it in the diagram is used by one thread at a time.
// 2. A session has at most one `SQLTransaction`. Work that must commit on its own uses `autonomously`.
// 3. A nested statement shares the deadline of the client's statement, and has its own copy of the rest of the context.
