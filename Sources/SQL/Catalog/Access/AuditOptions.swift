import FSSQLTypes

/// The cluster's parameters `audit_retention` and `audit_fail_closed`. They are stored in the access policy.
package struct AuditOptions: Codable, Equatable, Sendable {
  /// Records that are older are removed. 0 keeps them for ever.
  package var retentionSeconds: UInt32 = 0
  /// Whether a node rejects the work that it cannot record.
  package private(set) var failsClosed = false

  private static let units: [(name: String, seconds: UInt32)] = [("d", 86_400), ("h", 3_600), ("min", 60), ("s", 1)]

  package init() {}

  /// The value of `audit_retention`, in the largest unit that divides it.
  package var retentionText: String {
    guard retentionSeconds > 0, let unit = Self.units.first(where: { retentionSeconds % $0.seconds == 0 }) else {
      return "0"
    }
    return "\(retentionSeconds / unit.seconds)\(unit.name)"
  }

  /// Sets one of the two parameters. Nil restores its default. Throws 22023.
  package mutating func set(_ name: String, to value: String?) throws {
    if name == "audit_retention" {
      retentionSeconds = try Self.seconds(value ?? "0")
    } else if let isOn = TextFormat.boolean(value ?? "off") {
      failsClosed = isOn
    } else {
      throw SQLError.invalidParameter("parameter \"\(name)\" requires a Boolean value")
    }
  }

  /// A unit is required, because a number of days that is taken for seconds would erase the log.
  private static func seconds(_ text: String) throws -> UInt32 {
    guard text != "0" else { return 0 }
    let digits = text.prefix(while: \.isNumber)
    let name = text.dropFirst(digits.count).drop { $0 == " " }
    guard let count = UInt32(digits), let unit = units.first(where: { $0.name == name }),
      let seconds = UInt32(exactly: UInt64(count) * UInt64(unit.seconds))
    else {
      throw SQLError(
        .invalidParameterValue, "invalid value for parameter \"audit_retention\": \"\(text)\"",
        hint: "Use a whole number with the unit s, min, h or d, of at most 49710d, or 0 to keep all records.")
    }
    return seconds
  }
}
