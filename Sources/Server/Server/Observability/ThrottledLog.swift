import Logging

/// The log for messages about clients, of which there may be many. It limits the lines per second, and reports the number of
/// suppressed lines with the next one that it writes.
final class ThrottledLog {
  private static let linesPerSecond = 20

  /// For the messages that must not be suppressed.
  let unthrottled: Logger
  private var linesLeft = linesPerSecond
  private var suppressed = 0

  init(_ log: Logger) { unthrottled = log }

  /// Call once a second.
  func refill() { linesLeft = Self.linesPerSecond }

  func write(_ level: Logger.Level, _ text: Logger.Message, _ fields: Logger.Metadata = [:]) {
    guard linesLeft > 0 else {
      suppressed += 1
      return
    }
    linesLeft -= 1
    var fields = fields
    if suppressed > 0 { fields["suppressed_lines"] = "\(suppressed)" }
    suppressed = 0
    unthrottled.log(level: level, text, metadata: fields)
  }
}
