import FSPrimitives
import FSSQLTypes

/// The values of a session's parameters: the current ones, those that a commit keeps, and those that RESET restores.
package final class SessionSettings {
  package var current = Settings() {
    didSet {
      planningScope = nil
      encodingObserver?(current.transcoder)
      if current.transactionTimeout != oldValue.transactionTimeout {
        transactionTimeoutObserver?(current.transactionTimeout)
      }
    }
  }
  /// The values that remain after a commit, which SET LOCAL does not change.
  package var committed = Settings()
  /// The values that RESET restores.
  package internal(set) var initial = Settings()
  /// Where those values come from, by lower-case name and as in `pg_settings.source`. Never iterated.
  package internal(set) var sources: [String: String] = [:]
  /// Increases when a reported parameter may have changed.
  package var version = 0
  /// Called with the client's encoding whenever the settings change.
  package var encodingObserver: ((Transcoder?) -> Void)?
  /// Called with the value of `transaction_timeout` when that changes.
  var transactionTimeoutObserver: ((Nanoseconds?) -> Void)?
  /// The last scope that was derived from `current`. It is dropped when that changes, so that no statement compares settings.
  var planningScope: PlanningScope?
  /// Pays for `values`.
  private let memory: MemoryReservation

  init(_ account: MemoryAccount) { memory = MemoryReservation(account) }

  /// The part that a savepoint or a routine saves and restores.
  package var values: (current: Settings, committed: Settings) {
    get { (current, committed) }
    set {
      committed = newValue.committed
      current = newValue.current
    }
  }

  var byteCount: Int { current.byteCount + committed.byteCount }

  /// Changes one parameter, without checking privileges. `reserveMemory` must follow.
  func set(_ name: String, to value: String, isLocal: Bool) throws {
    let changed = try current.setting(name, to: value)
    if !isLocal { committed = try committed === current ? changed : committed.setting(name, to: value) }
    current = changed
    version += 1
  }

  /// Throws 53200.
  func reserveMemory() throws { try memory.resize(to: byteCount) }
  func releaseUnusedMemory() { memory.shrink(to: byteCount) }
}
