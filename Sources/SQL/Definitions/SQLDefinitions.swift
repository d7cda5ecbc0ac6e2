// SQLDefinitions: the statements that change the catalog or the access policy, such as CREATE, ALTER, DROP, GRANT and ANALYZE.
//
// A schema change is an ordinary transaction (Docs/Internals/Schema-changes.md). `SchemaEditor` has the steps that all of them share:
//
// 1. Lock the name of a new object, or the descriptor of an existing one. Writers of a table hold a shared lock on its
//    descriptor, so this waits for them.
// 2. Check the user's rights, and the objects that depend on this one.
// 3. If the rows or an index have to change, fill a new stored table (`TableRebuilder`).
// 4. Write the new descriptor. The commit also changes the catalog's version, which invalidates all cached plans.
// 5. Let the other features react to the `CatalogChange` (`CatalogReaction`).
// 6. Validate the written descriptors and their neighbours (`EditValidator`).
//
// A stored table is created outside the transaction, and belongs to the catalog only once its claim has committed. A rollback
// therefore needs no undo: `StorageSweeper` later removes every stored table without a claim.
//
// `ConcurrentIndexBuild` is the exception. It runs many short transactions, so that writers can continue.
//
// Sessions and the row API enter through `Definitions`.
//
// - Editors/: one editor for each kind of object, and LOCK TABLE.
// - Propagation/: applies a change to the partitions and inheritors below a table.
// - Reactions/: what slots, feeds, fences, expiry and foreign keys do after any change.
// - Rewrites/: online rewrites, which change a type, a key or the distribution of a table while its writers continue.
// - Partitions/: attaches and detaches partitions.
// - Patterns/: converts the objects that still match regular expressions with PCRE2.
// - Inheritance/: INHERITS and [NO] INHERIT.
// - Access/: roles and privileges.
// - TypedStorage/: registers implicit tables, and drops or replaces named storage.
// - Publications/: publications and their members.
// - AddOns/: extensions, and the configurations and dictionaries of text search.
// - Extensions/: the scripts and the members of extensions that are not built in.
// - Statistics/: ANALYZE.
// - PlanHints/: copies the table of stored hints into the catalog.
// - Routines/, Triggers/, Types/ and Views/: the editors of routines, triggers, types and materialized views.
// - Hints/: storage parameters, which are checked and stored but have no effect.
// - Options/: the list of the storage parameters that have an effect.
// - Sharding/: the storage parameters that place a table, and the choice of its colocation group.
// - Expiry/: the storage parameter that makes rows expire.
// - Templates/: copies a database for CREATE DATABASE … TEMPLATE.
// - Restore/: creates objects and roles from the catalog in a backup. `RestoreService` serves the calls of `fscluster restore`.
// - Integrity/: compares rows with their indexes and constraints. `IntegrityService` serves the calls of `fscluster check`.
// - Maintenance/: removes unused storage, and refreshes statistics.
//
// # Invariants
//
// 1. A descriptor is locked before it is written.
// 2. Nothing that release 1.2 cannot read is written before the cluster has been finalized at version 4.
