import FSEncoding
import FSSchema
import FoundationEssentials

extension DateTime {
  package static var now: DateTime { DateTime(microseconds: Int64(Date().timeIntervalSince1970 * 1e6)) }

  /// Returns nil unless `text` is a time in RFC 3339.
  package init?(text: String) {
    guard let time = withText(text, { try? DateTime.parse($0) }) else { return nil }
    self = time
  }

  /// Whole seconds since 1970.
  package var seconds: Int64 { microseconds / 1_000_000 }
}
