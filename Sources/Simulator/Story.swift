import Primitives

/// What happened in a run: a hash of everything, and on request the text.
///
/// The hash is the same for the same seed in debug and release, on every machine: it is fed with times, kinds and
/// numbers, never with addresses or hash values of the process.
struct Story {
  private(set) var hash: UInt64 = 0x5eed
  private(set) var lines: [String] = []
  let isTold: Bool

  init(isTold: Bool) { self.isTold = isTold }

  mutating func feed(_ a: UInt64, _ b: UInt64 = 0) {
    hash = foldedMultiply(hash ^ a &+ 0x9e37_79b9_7f4a_7c15, b ^ 0x8bb8_4b93_962e_acc9)
  }

  /// Adds the bytes to the hash, with a number that says where they go, such as a file offset or a node.
  mutating func feed(_ bytes: [UInt8], at place: UInt64) {
    feed(bytes.withUnsafeBytes { stableHash($0, seed: UInt64($0.count)) }, place)
  }

  mutating func tell(_ time: Instant, _ text: @autoclosure () -> String) {
    guard isTold else { return }
    lines.append("\(time) \(text())")
  }
}
