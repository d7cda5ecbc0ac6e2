// ServerSQL runs SQL's sessions in the lanes of a server. It implements the protocols in Server's folder SQL/, so that Server need
// not import the engine (Docs/Decisions/0172).
//
//     Server                 ServerSQL
//     Boot ────────────────► SharedSessionState     one for the process
//     the event loop ──────► SQLSessions ─► FiberScheduler ─► SessionFiber ─► SQL's engine ─► the node
//     Clients ─────────────► ClientHandlers ─► the handler of a protocol, which starts sessions and carries their output
//
// A program plugs it in by passing `SharedSessionState.self` to `runNode` or `Boot.start`.
//
// # Components
//
// - Sessions/: the list of a lane's sessions, what connects each to its node and its client, and what all lanes share.
// - Fibers/: the scheduling of sessions on the lanes and on worker threads.
// - Placement/: which lanes a session uses, and its moves between them.
// - Containment/: ending only the session after a trap, and counting the memory that it leaks.
// - PostgreSQL/: logins and connections of PostgreSQL's protocol.
// - Requests/: statements over HTTP and gRPC, and `GET /v1/warnings`.
// - RowAPI/: the calls of the row API on tables of SQL.
// - Expiry/: schedules the deletion of expired rows.
// - Rewrites/: schedules the jobs of online rewrites.
// - Access/: the requests about tokens, the audit log and restores, and the background work of access control.
// - Names/: SQL's names and keys in administrative requests and reports.
// - Reports/: metrics, the rows of monitoring views, and the description of the workload.
//
// # Invariants
//
// 1. A session uses a node, its client's handler and the rest of a lane only on that lane's thread.
// 2. It changes their state only in a `CriticalSection`, so a contained trap leaves them consistent.
// 3. `PendingSQLWork` counts exactly the ready fibers and the direct writes in progress. The lane calls for neither without them.
