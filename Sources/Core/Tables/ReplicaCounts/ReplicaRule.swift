import FSEncoding
import FSSchema

/// A number of replicas that was chosen for a database, or for a stored table after its creation (Docs/Decisions/0198).
///
/// SQL's access policy has the originals. The system shard has a copy for the scheduler, as rows of `fs_settings`:
///
///     replicas_of_database_GROUP → count
///     replicas_of_table_NAME → count
package struct ReplicaRule: Equatable, Sendable {
  package struct Subject: Comparable, Sendable {
    package enum Kind: UInt8, CaseIterable, Sendable {
      case database = 1
      case table = 2
    }

    package let kind: Kind
    /// The colocation group of a database, or the name of a stored table.
    package let name: Name

    package static func database(_ group: String) -> Subject { Subject(kind: .database, name: Name(group)) }
    package static func table(_ name: String) -> Subject { Subject(kind: .table, name: Name(name)) }

    package static func < (a: Self, b: Self) -> Bool {
      a.kind == b.kind ? a.name < b.name : a.kind.rawValue < b.kind.rawValue
    }
  }

  /// The count with which a table follows its database, although its description has a number of its own.
  package static let inherited: UInt32 = 0

  package let subject: Subject
  /// 1 to `TableLimits.replicasMax`, or `inherited`.
  package let count: UInt32

  package init(_ subject: Subject, count: UInt32) {
    self.subject = subject
    self.count = count
  }
}

extension ReplicaRule {
  /// Returns nil for any other row of `fs_settings`.
  init?(settingName name: [UInt8], value: [UInt8]) {
    guard let kind = Subject.Kind.allCases.first(where: { name.starts(with: $0.settingPrefix.utf8) }) else {
      return nil
    }
    guard let count = UInt32(String(decoding: value, as: UTF8.self)) else {
      preconditionFailure("a stored number of replicas must be a number")
    }
    let text = String(decoding: name.dropFirst(kind.settingPrefix.utf8.count), as: UTF8.self)
    self.init(Subject(kind: kind, name: Name(text)), count: count)
  }
}

extension ReplicaRule.Subject {
  var settingName: String { kind.settingPrefix + name.text }
}

extension ReplicaRule.Subject.Kind {
  fileprivate var settingPrefix: String { self == .database ? "replicas_of_database_" : "replicas_of_table_" }
}

/// Sets or removes one rule in the system shard. Repeating it has no effect.
///
///     kind 1 | sized name | count 1, or FF to remove the rule
package struct ReplicaRuleCommand: Equatable, Sendable {
  package let subject: ReplicaRule.Subject
  /// Nil removes the rule.
  package let count: UInt32?

  private static let removal = UInt8.max

  package init(_ subject: ReplicaRule.Subject, count: UInt32?) {
    precondition(count ?? 0 <= TableLimits.replicasMax, "a number of replicas is checked before it is stored")
    self.subject = subject
    self.count = count
  }

  package func encode(into writer: inout ByteWriter) {
    writer.write(subject.kind.rawValue)
    writer.writeSized(subject.name.text)
    writer.write(count.map { UInt8($0) } ?? Self.removal)
  }

  package init(from reader: inout ByteReader) throws(DecodeError) {
    guard let kind = ReplicaRule.Subject.Kind(rawValue: try reader.read()) else {
      throw .invalid("an unknown subject of a replica rule")
    }
    let name = Name(try reader.readText(limit: TableLimits.nameBytesMax))
    let number: UInt8 = try reader.read()
    let isCount = Int(number) <= TableLimits.replicasMax && (number > 0 || kind == .table)
    guard name.isValid, isCount || number == Self.removal else { throw .invalid("an invalid replica rule") }
    self.init(ReplicaRule.Subject(kind: kind, name: name), count: number == Self.removal ? nil : UInt32(number))
  }
}
