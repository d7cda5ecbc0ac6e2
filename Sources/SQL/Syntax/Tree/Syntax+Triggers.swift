/// The kind of change that fires a trigger. The raw value is stored, and is what `TG_OP` shows.
package enum TriggerEvent: String, Codable, CaseIterable, Sendable {
  case insert = "INSERT"
  case delete = "DELETE"
  case update = "UPDATE"
  case truncate = "TRUNCATE"

  /// The event's bit in `pg_trigger.tgtype`, and in the parse tree.
  package var bit: Int32 {
    switch self {
    case .insert: 4
    case .delete: 8
    case .update: 16
    case .truncate: 32
    }
  }
}

/// The raw value is stored, and is what `TG_WHEN` shows.
package enum TriggerTiming: String, Codable, CaseIterable, Sendable {
  case before = "BEFORE"
  case after = "AFTER"
  case insteadOf = "INSTEAD OF"

  /// Like `TriggerEvent.bit`.
  package var bit: Int32 {
    switch self {
    case .before: 2
    case .after: 0
    case .insteadOf: 64
    }
  }
}

/// The sessions in which a trigger fires, by their `session_replication_role`. The raw value is that of `pg_trigger.tgenabled`.
package enum TriggerMode: String, Codable, Sendable {
  case origin = "O"
  case replica = "R"
  case always = "A"
  case disabled = "D"

  package func fires(inReplica isReplica: Bool) -> Bool { self == .always || self == (isReplica ? .replica : .origin) }
}

extension Syntax {
  /// CREATE TRIGGER.
  package struct Trigger: Sendable {
    package struct Transition: Sendable {
      package var name: String
      package var isNew: Bool
    }

    package struct Constraint: Sendable {
      package var isDeferrable: Bool
      package var isInitiallyDeferred: Bool
      package var referencedTable: Name?
    }

    package var name: String
    package var relation: Name
    package var timing: TriggerTiming
    package var events: [TriggerEvent]
    package var columns: [String]
    package var isForEachRow: Bool
    package var condition: Expression?
    package var function: Name
    package var arguments: [String]
    package var transitions: [Transition]
    package var constraint: Constraint?
    package var replaces: Bool
  }

  package indirect enum TriggerCommand: Sendable {
    case create(Trigger)
    case drop(String, on: Name, ifExists: Bool)
    case rename(String, on: Name, to: String)
    case comment(String, on: Name, String?)

    var tag: String {
      switch self {
      case .create: "CREATE TRIGGER"
      case .drop: "DROP TRIGGER"
      case .rename: "ALTER TRIGGER"
      case .comment: "COMMENT"
      }
    }
  }

  /// The triggers that ALTER TABLE enables or disables.
  package enum TriggerSelection: Equatable, Sendable {
    case named(String)
    case user
    /// Includes the table's side of its foreign keys.
    case all
  }
}
