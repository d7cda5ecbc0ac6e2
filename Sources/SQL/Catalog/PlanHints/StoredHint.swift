import FSSQLTypes

/// A copy of one row of `hint_plan.hints`. The descriptor of the extension has these, because planning reads no rows
/// (Docs/Decisions/0386).
///
/// It is stored as JSON, so renaming a property changes the format.
package struct StoredHint: Codable, Equatable, Sendable {
  /// That of the statement's normalized text.
  package let fingerprint: Int64
  /// Empty for all applications.
  package let application: String
  package let text: String

  package static let extensionName = "pg_hint_plan"

  package init(fingerprint: Int64, application: String, text: String) {
    self.fingerprint = fingerprint
    self.application = application
    self.text = text
  }

  package static func == (a: Self, b: Self) -> Bool {
    a.fingerprint == b.fingerprint && a.application === b.application && a.text === b.text
  }
}

extension CatalogIndex {
  /// Nil unless the extension is installed.
  var storedHints: [StoredHint]? {
    let name = AddOnDescriptor.objectName(StoredHint.extensionName, .extension, in: 0)
    let installed = candidates(for: name).compactMap { $0.addOn }.first { $0.name == StoredHint.extensionName }
    return installed?.contents.map { $0.storedHints ?? [] }
  }
}
