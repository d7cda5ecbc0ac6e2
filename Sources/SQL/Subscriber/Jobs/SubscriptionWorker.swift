import FSPGClient
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes

/// Runs one revision of a subscription as a series of attempts. Each begins a new epoch at the stored position, copies the
/// tables that have no copy, and then applies changes until an error occurs:
///
///     transient, such as a lost connection         retry after a pause
///     in a commit of several source transactions   retry them one by one, to find the one that fails
///     any other                                    disable the subscription, and store the cause
final class SubscriptionWorker {
  private let job: SubscriptionJob
  private let service: SubscriptionService
  /// Writes the records, which the subscription's owner may have lost the right to do.
  private let session: SessionState
  private let processID: Int32
  /// The transactions up to this commit LSN are committed one by one.
  private var isolatedThrough: UInt64 = 0
  /// The commit LSN of the first transaction that the last failed attempt could not commit.
  private var failedLSN: UInt64?
  private var pauseMilliseconds = SubscriptionWorker.pauseMillisecondsMin

  private static let pauseMillisecondsMin: UInt64 = 100
  private static let pauseMillisecondsMax: UInt64 = 5_000

  init(
    _ job: SubscriptionJob, _ service: SubscriptionService, engine: SQLEngine, host: any SessionHost, processID: Int32
  ) {
    self.job = job
    self.service = service
    self.processID = processID
    session = SessionState(engine: engine, host: host, authority: .system)
  }

  /// Returns when the subscription has stopped or changed, or the session is terminated.
  func run() {
    while session.node.host.interruption == nil {
      session.leaveLane()
      do { try attempt() } catch is Superseded { return } catch { noteRetry(after: error, lsn: nil) }
      session.node.host.sleep(.milliseconds(pauseMilliseconds))
    }
  }

  private func attempt() throws {
    try session.node.perform(.refreshDirectory)
    guard let store = SubscriptionStore(session),
      let database = try session.node.databases().first(where: { $0.oid == job.database })
    else { throw SQLError(.invalidCatalogName, "the database of the subscription does not exist") }
    let row = try PositionRow(of: job.oid, in: database, session.node.directory)
    let (definition, position) = try session.node.autonomously { storage in
      (try lockDefinition(store, storage), try row.beginEpoch(in: storage))
    }
    var uncommitted: ClosedRange<UInt64>?
    do {
      try service.checkOwnsSlot(of: definition, hint: "Make sure that the other cluster no longer follows the source.")
      let target = try TargetSession(definition, at: position, in: database, processID: processID, beside: session.node)
      defer { target.session.close() }
      job.progress.processID = processID
      try target.session.payingForTransients {
        try SourceServer(definition, service, target.state.node).verifyPosition(of: target)
        try FirstCopy(target: target, job: job, service: service).run()
        let stream = try ChangeStream(
          into: target, isolatedThrough: isolatedThrough, failedLSN: failedLSN, job, service)
        defer { uncommitted = stream.uncommitted }
        try stream.run()
      }
    } catch {
      guard !(error is Superseded), session.node.host.interruption == nil else { throw Superseded() }
      failedLSN = uncommitted?.lowerBound
      let isTransient = Self.isTransient(error)
      if !isTransient || SQLError(error).state == .deadlockDetected, let uncommitted,
        uncommitted.lowerBound < uncommitted.upperBound
      {
        isolatedThrough = uncommitted.upperBound
        return
      }
      let lsn: UInt64? = isTransient ? nil : uncommitted?.lowerBound
      let stops = !isTransient && (definition.disablesOnError || definition.cluster != service.clusterID)
      try session.node.autonomously { storage in
        try record(stops ? Self.failure(error, of: definition, lsn: lsn) : nil, store, storage)
        // The error may be due to the rows of a newer worker.
        guard try row.lock(in: storage)?.epoch == position.epoch else { throw Superseded() }
      }
      noteRetry(after: error, lsn: lsn)
      if stops { throw Superseded() }
    }
  }

  private func lockDefinition(_ store: SubscriptionStore, _ storage: StorageTransaction) throws
    -> SubscriptionDescriptor
  {
    guard let definition: SubscriptionDescriptor = try store.lock(.definition(job.oid), in: storage),
      definition.revision == job.revision, definition.isEnabled
    else { throw Superseded() }
    return definition
  }

  /// Counts an error. With a failure, it also disables the subscription.
  private func record(_ failure: SubscriptionFailure?, _ store: SubscriptionStore, _ storage: StorageTransaction) throws
  {
    if let failure {
      var definition = try lockDefinition(store, storage)
      definition.isEnabled = false
      definition.failure = failure
      try store.write(.definition(job.oid), definition.json, in: storage)
    }
    guard var status: SubscriptionStatus = try store.lock(.status(job.oid), in: storage) else { throw Superseded() }
    if job.progress.copyingTable == nil { status.applyErrors += 1 } else { status.copyErrors += 1 }
    try store.write(.status(job.oid), status.json, in: storage)
  }

  private func noteRetry(after error: any Error, lsn: UInt64?) {
    let isRepeated = job.progress.failure != nil
    pauseMilliseconds = isRepeated ? min(2 * pauseMilliseconds, Self.pauseMillisecondsMax) : Self.pauseMillisecondsMin
    var progress = SubscriptionProgress()
    progress.failure = SubscriptionFailure(
      SQLError(ofSubscription: error), remedy: "The subscription retries by itself.", lsn: lsn)
    job.progress = progress
    service.totals.withLock { $0.errors += 1 }
  }

  private static func failure(_ error: any Error, of definition: SubscriptionDescriptor, lsn: UInt64?)
    -> SubscriptionFailure
  {
    let alter = "ALTER SUBSCRIPTION " + PGQuoting.identifier(definition.name)
    var remedy = "Once the cause is removed, run \(alter) ENABLE."
    if let lsn {
      remedy += " To discard the whole transaction instead, first run \(alter) SKIP (lsn = '\(lsn.asLSN)')."
    }
    var cause = SQLError(ofSubscription: error)
    if cause.exceedsWholeBudget { cause.hint = "Increase the setting memory on every node." }
    return SubscriptionFailure(cause, remedy: remedy, lsn: lsn)
  }

  /// Whether the error concerns a connection, a conflict or a temporary shortage, and not the data or the definitions.
  private static func isTransient(_ original: any Error) -> Bool {
    if original is StaleCatalog || (original as? PGError)?.code == SQLState.objectInUse.code { return true }
    let error = SQLError(ofSubscription: original)
    guard !error.isRaised, !error.exceedsWholeBudget else { return false }
    if error.state == .internalError { return error.cause != nil }
    return ["0800", "25006", "40", "53", "55P03", "57", "72"].contains { error.state.code.hasPrefix($0) }
  }
}

extension SubscriptionService {
  /// Keeps a restored cluster or a former standby from consuming or dropping the slot of the original. Throws 55000.
  func checkOwnsSlot(of definition: SubscriptionDescriptor, hint: String) throws {
    guard definition.cluster != clusterID else { return }
    throw SQLError(
      .objectNotInPrerequisiteState, "subscription \"\(definition.name)\" was last enabled in another cluster",
      detail: "This cluster has it from a backup, or was a standby.", hint: hint)
  }
}
