// SQLDecoding: logical decoding, from the change feed to the messages of an output plugin (Docs/Decisions/0151, 0152 and 0240).
//
//     the shards' change indexes ─► SlotFeed ─► ChangeRound ─► TransactionDecoder ─► SlotReader ─► OutputPlugin
//     retained by a subscription    counts      sorts          with CatalogHistory   confirms
//
// No log is written. An LSN is computed by counting the changes since a stored position (`LogNumbering`).
//
// - Slots/: slots, LSNs and transactions. `LogicalDecoding`, the entry point, gives a session its `ReplicationSlots`.
// - Records/: restores every change of a transaction, in order, from what it has recorded (Docs/Decisions/0237).
// - Publications/: `pgoutput`, which selects and encodes the published changes of a slot.
// - Plugins/: the protocol `OutputPlugin`, the stream to a consumer, and the textual formats `test_decoding` and `wal2json`.
//
// # Invariants
//
// 1. The LSNs of a transaction and of its rows are the same in every slot, on every node and each time.
// 2. No LSN above the stored head is announced.
// 3. subscription's cursor ≤ restart position ≤ confirmed LSN ≤ head.
// 4. A slot returns every transaction that commits at or after its confirmed LSN, or it fails. It is *lost* once its subscription is
//    gone. Backups and standbys have no subscriptions.
