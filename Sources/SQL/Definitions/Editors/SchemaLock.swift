import FSSQLSyntax
import FSTables

/// How a schema change locks the relations that it changes (Docs/Internals/Locks.md).
enum SchemaLock {
  /// ACCESS EXCLUSIVE.
  case exclusive
  /// SHARE ROW EXCLUSIVE. A transaction that only locks rows continues with the old descriptor, so the change must remove nothing.
  case againstWriters
  /// SHARE UPDATE EXCLUSIVE, which lets writers continue. The commit upgrades it to one of the other two.
  case besideWriters(removesStorage: Bool)

  var mode: LockMode {
    switch self {
    case .exclusive: .update
    case .againstWriters: .noKeyUpdate
    case .besideWriters: .shareUpdateExclusive
    }
  }

  /// Nil if the commit needs no stronger lock.
  var commitMode: LockMode? {
    guard case .besideWriters(let removesStorage) = self else { return nil }
    return removesStorage ? .update : .noKeyUpdate
  }

  /// The lock for a further step that removes an index. It lets writers continue if this one does.
  var allowingRemovals: SchemaLock {
    if case .besideWriters = self { .besideWriters(removesStorage: true) } else { .exclusive }
  }

  /// The lock for all changes of an ALTER TABLE. It is taken first, because an upgrade could deadlock.
  ///
  /// A validation at an old snapshot fails at the commit if the table has changed since, so it must not admit writers.
  init(for changes: [Syntax.TableChange], hasOldSnapshot: Bool) {
    self = hasOldSnapshot ? .againstWriters : .besideWriters(removesStorage: false)
    for change in changes {
      if case .validateConstraint = change { continue }
      if case .setTriggerMode = change {
        self = .againstWriters
        continue
      }
      guard case .addConstraint(let constraint) = change, case .foreignKey = constraint.kind else {
        self = .exclusive
        return
      }
      self = .againstWriters
    }
  }
}
