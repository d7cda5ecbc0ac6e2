/// The rules for a cluster's name. The name appears in certificates, file names and metrics, so its characters are
/// restricted.
package enum ClusterName {
  /// A description of valid names, for error messages.
  package static let rule = "1 to 63 lower-case letters, digits and hyphens, not starting with a hyphen"

  package static func isValid(_ name: String) -> Bool {
    let isPlain = name.utf8.allSatisfy {
      (UInt8(ascii: "a")...UInt8(ascii: "z")).contains($0) || (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0)
        || $0 == UInt8(ascii: "-")
    }
    return isPlain && (1...63).contains(name.utf8.count) && name.utf8.first != UInt8(ascii: "-")
  }
}
