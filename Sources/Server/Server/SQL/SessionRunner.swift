import FSAPI
import FSPlacement
import FSPrimitives

/// Shows whether SQL has work for its lane. The lane reads it in every turn and for every reply, which must not cost a call.
package final class PendingSQLWork {
  /// The time at which the current turn or slice began.
  package var now = Instant.zero
  /// The number of fibers that are ready to run, apart from those of large statements.
  package var readyCount = 0
  /// The number of fibers of large statements that are ready to run.
  package var backgroundCount = 0
  /// No waiting fiber has an earlier deadline. It may be one that has been removed.
  package var nextDeadline = Instant.never
  /// The number of direct writes whose batches the node is executing.
  package var directWriteCount = 0

  package init() {}

  var hasReadyFibers: Bool { readyCount > 0 }
  var hasBackgroundFibers: Bool { backgroundCount > 0 }
}

/// A suspended fiber of SQL on its way from one lane to another.
package protocol VisitingFiber: AnyObject, Sendable {}

/// Runs and ends the SQL sessions of one lane.
package protocol SessionRunner: AnyObject {
  /// The number of clients' sessions.
  var count: Int { get }

  /// Returns the handlers that start sessions for clients. Call it once.
  func makeHandlers(_ parts: SQLHandlerParts) -> any SQLHandlers

  // MARK: - The event loop

  /// Makes the fibers ready whose deadlines have passed. Call it at `PendingSQLWork.nextDeadline`.
  func wakeDue()
  /// Runs one slice of the fiber that has been ready for longest.
  func runNext(at now: Instant)
  /// The same for the fibers of large statements.
  func runNextInBackground(at now: Instant)
  /// Handles a completion with the token `sessions`.
  func workersCompleted(_ result: Int32, at now: Instant)
  /// Makes a fiber ready that another lane has passed to this one.
  func receive(_ fiber: any VisitingFiber)
  func deliver(_ reply: SessionReply, to id: SessionID)
  /// Shows a change of the node's catalog to the sessions of other lanes that use this one. They begin their statements without
  /// visiting it. Call it before the node ends a turn, which may report to a peer that this lane knows the change.
  func updateDirectoryOfGuests()

  // MARK: - Once a second

  /// Frees the threads, the stacks and the retained storage that are no longer needed.
  func releaseUnused(at now: Instant)
  /// Starts the subscriptions, the expiry of rows and other maintenance, if they are due. Call it in lane 0, while the node serves.
  func startBackgroundWork(at now: Instant)
  /// Returns the transactions of all lanes since the previous call, busiest database first. Call it in lane 0.
  func measureClientLoad() -> [ClientLoad]

  // MARK: - Interruptions

  /// Cancels the statement of the session that has this cancel key.
  func cancel(processID: Int32, secret: UInt32)
  /// Terminates a client's session, or cancels its statement.
  func signal(processID: Int32, terminates: Bool)
  /// Makes the session of each connection end once it is between two transactions.
  func stopAfterTransactions()
  func terminate(_ ids: [SessionID])
  func terminateAll()
  /// Ends the idle worker threads, because the lane has stopped.
  func stopWorkers()
}
