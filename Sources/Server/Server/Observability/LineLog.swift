import FSEncoding
import Glibc
import Logging

/// A log handler that writes one line per event, as text or as JSON:
///
///     2026-01-31T12:00:00.123Z info  became leader shard=1 term=7
///     {"time":"2026-01-31T12:00:00.123Z","level":"info","message":"became leader","shard":"1","term":"7"}
///
/// In text, values with spaces or quotes are quoted. Each line is written with one system call, so that lines from
/// several processes do not interleave. The file is opened in append mode. If a write fails, the line is lost and nothing else
/// is affected.
package struct LineLog: LogHandler {
  package var logLevel: Logger.Level
  package var metadata = Logger.Metadata()
  package var metadataProvider: Logger.MetadataProvider?
  private let descriptor: Int32
  private let format: ServerConfiguration.LogFormat

  /// `descriptor` must stay open for the lifetime of the process.
  package init(descriptor: Int32, level: Logger.Level, format: ServerConfiguration.LogFormat = .text) {
    self.descriptor = descriptor
    self.format = format
    logLevel = level
  }

  package subscript(metadataKey key: String) -> Logger.Metadata.Value? {
    get { metadata[key] }
    set { metadata[key] = newValue }
  }

  package func log(event: LogEvent) {
    var fields = metadata
    for (key, value) in event.metadata ?? [:] { fields[key] = value }
    var line =
      switch format {
      case .text: lineOf(event.level, event.message.description, fields, wallClock: now())
      case .json: jsonLineOf(event.level, event.message.description, fields, wallClock: now())
      }
    line.append("\n")
    line.withUTF8 { _ = write(descriptor, $0.baseAddress, $0.count) }
  }

  private func now() -> timespec {
    var time = timespec()
    clock_gettime(CLOCK_REALTIME, &time)
    return time
  }
}

/// Formats a log line without its newline. Fields are sorted by name.
func lineOf(_ level: Logger.Level, _ message: String, _ fields: Logger.Metadata, wallClock: timespec) -> String {
  var line =
    "\(timeText(wallClock)) \(padded(level.rawValue)) \(message.map { $0.isNewline ? " " : String($0) }.joined())"
  for (key, value) in fields.sorted(by: { $0.key < $1.key }) { line += " \(key)=\(quoted("\(value)"))" }
  return line
}

/// Formats a log line as a JSON object whose values are all strings, so that each field always has the same type.
private func jsonLineOf(
  _ level: Logger.Level, _ message: String, _ fields: Logger.Metadata, wallClock: timespec
) -> String {
  var object = JSONObjectWriter()
  object.add("time", timeText(wallClock))
  object.add("level", level.rawValue)
  object.add("message", message)
  for (key, value) in fields.sorted(by: { $0.key < $1.key }) { object.add(key, "\(value)") }
  return String(decoding: object.finish(), as: UTF8.self)
}

private func padded(_ text: String) -> String { text + String(repeating: " ", count: max(0, 7 - text.count)) }

private func quoted(_ text: String) -> String {
  let isPlain = !text.isEmpty && text.utf8.allSatisfy { $0 > 0x20 && $0 < 0x7F && $0 != 0x22 && $0 != 0x3D }
  if isPlain { return text }
  let escaped = text.unicodeScalars.map { scalar -> String in
    switch scalar {
    case "\"": return "\\\""
    case "\\": return "\\\\"
    case "\n": return "\\n"
    default: return scalar.value < 0x20 ? "\\x\(String(scalar.value, radix: 16))" : String(scalar)
    }
  }
  return "\"\(escaped.joined())\""
}

/// `2026-01-31T12:00:00.123Z`
func timeText(_ time: timespec) -> String {
  var seconds = time.tv_sec
  var parts = tm()
  gmtime_r(&seconds, &parts)
  func two(_ value: Int32) -> String { value < 10 ? "0\(value)" : "\(value)" }
  let milliseconds = String(1000 + time.tv_nsec / 1_000_000).dropFirst()
  return "\(parts.tm_year + 1900)-\(two(parts.tm_mon + 1))-\(two(parts.tm_mday))T"
    + "\(two(parts.tm_hour)):\(two(parts.tm_min)):\(two(parts.tm_sec)).\(milliseconds)Z"
}

extension ServerConfiguration.LogLevel {
  package var level: Logger.Level {
    switch self {
    case .debug: .debug
    case .info: .info
    case .warning: .warning
    case .error: .error
    }
  }
}
