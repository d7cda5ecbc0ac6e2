import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes

/// The options of one statement about a subscription.
struct SubscriptionOptions {
  /// Those that ALTER SUBSCRIPTION … SET can change.
  static let stored = ["slot_name", "synchronous_commit", "binary", "streaming", "disable_on_error"]

  private let options: [Syntax.Option]

  /// Throws 42601 for an option that is repeated or not allowed.
  init(_ options: [Syntax.Option], allowing allowed: [String]) throws {
    self.options = options
    for (position, option) in options.enumerated() {
      guard allowed.contains(option.name) else {
        throw SQLError(.syntaxError, "unrecognized subscription parameter: \"\(option.name)\"")
      }
      guard !options[..<position].contains(where: { $0.name == option.name }) else {
        throw SQLError(.syntaxError, "conflicting or redundant options")
      }
    }
  }

  func text(_ name: String) throws -> String? {
    guard let option = options.first(where: { $0.name == name }) else { return nil }
    guard !option.values.isEmpty else { throw SQLError(.syntaxError, "\(name) requires a parameter") }
    return option.values.joined(separator: ".")
  }

  func flag(_ name: String) throws -> Bool? {
    guard let option = options.first(where: { $0.name == name }) else { return nil }
    guard let isOn = TextFormat.boolean(option.values.first ?? "on") else {
      throw SQLError(.syntaxError, "\(name) requires a Boolean value")
    }
    return isOn
  }

  func apply(to definition: inout SubscriptionDescriptor) throws {
    for name in ["streaming", "two_phase"] where try flag(name) == true {
      throw SQLError.unsupported("\(name) = true", hint: "Omit it. A transaction is then sent once it has committed.")
    }
    definition.isBinary = try flag("binary") ?? definition.isBinary
    definition.disablesOnError = try flag("disable_on_error") ?? definition.disablesOnError
    if let level = try text("synchronous_commit") {
      guard TextFormat.boolean(level) != nil || ["local", "remote_write", "remote_apply"].contains(level.lowercased())
      else { throw SQLError.invalidParameter("invalid value for parameter \"synchronous_commit\": \"\(level)\"") }
      definition.synchronousCommit = level
    }
    guard let slot = try text("slot_name") else { return }
    guard (1...63).contains(slot.utf8.count), slot.allSatisfy("abcdefghijklmnopqrstuvwxyz0123456789_".contains) else {
      throw SQLError(
        slot.utf8.count > 63 ? SQLState("42622") : .invalidName, "invalid replication slot name \"\(slot)\"",
        hint: "Use 1 to 63 lower-case letters, digits and underscores.")
    }
    definition.slot = slot == "none" ? nil : slot
  }
}
