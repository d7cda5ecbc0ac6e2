import FSEncoding
import FSPrimitives

/// The trace of a run: a hash of everything that happened and, optionally, a text log.
///
/// A seed gives the same hash in debug and release builds and on every machine. The hash includes times, peer payloads,
/// reply bodies and disk writes, but never addresses or per-process hash values.
struct Trace {
  private(set) var hash: UInt64 = 0x5eed
  private(set) var lines: [String] = []
  let isLogging: Bool

  init(isLogging: Bool) { self.isLogging = isLogging }

  mutating func feed(_ a: UInt64, _ b: UInt64 = 0) {
    hash = foldedMultiply(hash ^ a &+ 0x9e37_79b9_7f4a_7c15, b ^ 0x8bb8_4b93_962e_acc9)
  }

  /// Adds the bytes to the hash, with a number that says where they go, such as a file offset or a node.
  mutating func feed(_ bytes: [UInt8], at place: UInt64) {
    feed(bytes.withUnsafeBytes { stableHash($0, seed: UInt64($0.count)) }, place)
  }

  /// Moves the lines of another cluster's trace to this one.
  mutating func takeLines(of other: inout Trace, marked mark: String) {
    guard !other.lines.isEmpty else { return }
    lines += other.lines.map { "\(mark) \($0)" }
    other.lines = []
  }

  mutating func log(_ time: Instant, _ text: @autoclosure () -> String) {
    guard isLogging else { return }
    lines.append("\(time) \(text())")
  }
}
