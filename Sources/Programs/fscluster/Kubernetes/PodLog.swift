import FSAdmin
import FoundationEssentials

/// Writes JSON lines to standard error. The pod's commands poll, so a message is omitted if it repeats the previous
/// message on the same topic.
struct PodLog {
  enum Topic: String { case volume, membership, credentials, api }

  private var latest: [Topic: String] = [:]

  mutating func info(_ topic: Topic, _ message: String) { write("info", topic, message, detail: nil) }

  mutating func warning(_ topic: Topic, _ error: CommandError) {
    write("warning", topic, error.message, detail: error.next)
  }

  private mutating func write(_ level: String, _ topic: Topic, _ message: String, detail: String?) {
    guard latest.updateValue(message, forKey: topic) != message else { return }
    var line = ["time": Date().ISO8601Format(), "level": level, "topic": topic.rawValue, "message": message]
    line["detail"] = detail
    Console.note(Console.json(line))
  }
}
