import FSAdmin

/// The result of an import.
///
/// **Invariant.** When an import ends without an error, `read` = `acknowledged` + `acknowledgedBefore` + `rejected`.
package struct ImportSummary: Codable, Equatable {
  package var table: String
  /// Rows in the file, including those of earlier runs.
  package var read = 0
  /// Rows that this run imported.
  package var acknowledged = 0
  /// Rows that earlier runs imported, with `--resume`.
  var acknowledgedBefore = 0
  /// Rows that were not imported, including those of earlier runs.
  package var rejected = 0
  /// Acknowledged rows that replaced a row with the same key, whether from the table or from earlier in the file.
  var replaced = 0
  /// Values that lost information in this run because of `--lossy`.
  var lossyValues = 0
  package var seconds = 0.0
  /// The longest wait for an acknowledgement, which is how a failover shows here.
  var longestPauseSeconds = 0.0

  package init(table: String, earlier: ImportState? = nil) {
    self.table = table
    acknowledgedBefore = earlier?.acknowledged ?? 0
    rejected = earlier?.rejected ?? 0
    read = acknowledgedBefore + rejected
  }

  package var line: String {
    let rate = seconds > 0 ? Int(Double(acknowledged) / seconds) : 0
    var text = "\(table): \(Pretty.count(acknowledged, "row")) acknowledged in \(Pretty.seconds(seconds))"
    text += " (\(Pretty.count(rate)) rows/s)"
    if acknowledgedBefore > 0 { text += ", \(Pretty.count(acknowledgedBefore)) before" }
    if rejected > 0 { text += ", \(Pretty.count(rejected)) of \(Pretty.count(read)) rejected" }
    if replaced > 0 { text += ", \(Pretty.count(replaced)) replaced a row with the same key" }
    if lossyValues > 0 { text += ", \(Pretty.count(lossyValues, "value")) converted with loss" }
    return text
  }
}
