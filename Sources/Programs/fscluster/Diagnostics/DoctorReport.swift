import FSAdmin
import FSFindings

/// The output of `fscluster doctor`.
struct DoctorReport: Encodable {
  /// The nodes that responded.
  var examined: [String]
  /// Critical findings come first.
  var findings: [Finding]

  var lines: [String] {
    let scope = "Examined \(examined.joined(separator: ", "))."
    guard !findings.isEmpty else { return ["No problems detected. \(scope)"] }
    let blocks = findings.flatMap {
      [
        "\($0.severity.rawValue.uppercased()) \($0.kind.rawValue)", "  Cause:  \($0.cause)", "  Remedy: \($0.remedy)",
        "",
      ]
    }
    return blocks.map(Pretty.printable) + ["\(Pretty.count(findings.count, "finding")). \(scope)"]
  }
}
