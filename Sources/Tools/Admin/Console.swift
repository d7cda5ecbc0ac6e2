import FoundationEssentials
import Glibc
import Synchronization

/// The two output streams. Results go to standard output, everything else to standard error.
package enum Console {
  /// Collects the output instead of printing it, for callers that run a command in their own process.
  package final class Capture: Sendable {
    private let written = Mutex<[Int32: [UInt8]]>([:])

    fileprivate func add(_ bytes: [UInt8], _ descriptor: Int32) {
      written.withLock { $0[descriptor, default: []] += bytes }
    }

    package func text(_ descriptor: Int32) -> String {
      String(decoding: written.withLock { $0[descriptor] ?? [] }, as: UTF8.self)
    }
  }

  @TaskLocal package static var capture: Capture?

  private static let outputErrorNumber = Atomic<Int32>(0)

  /// Throws if a write to standard output has failed, so that a truncated result does not pass for a complete one.
  package static func checkOutput() throws(CommandError) {
    let number = outputErrorNumber.load(ordering: .relaxed)
    guard number == 0 else { throw .failed("cannot write standard output: \(String(cString: strerror(number)))") }
  }

  package static func out(_ line: String) { write(Array((line + "\n").utf8), to: 1) }
  package static func note(_ line: String) { write(Array((line + "\n").utf8), to: 2) }

  /// Writes all bytes, continuing after short writes. A closed pipe deliberately ends the process with SIGPIPE.
  package static func write(_ bytes: [UInt8], to descriptor: Int32) {
    if let capture { return capture.add(bytes, descriptor) }
    var done = 0
    while done < bytes.count {
      let count = bytes.withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress.map { $0 + done }, $0.count - done) }
      if count < 0, errno == EINTR { continue }
      if count < 0, descriptor == 1 {
        let number = errno
        outputErrorNumber.store(number, ordering: .relaxed)
      }
      guard count > 0 else { return }
      done += count
    }
  }

  package static var errorIsTerminal: Bool { isatty(2) == 1 }

  /// Asks the operator to confirm a dangerous change by typing `word`. Throws `noTerminalError` if there is no
  /// terminal.
  package static func confirm(by word: String, _ question: String, orThrow noTerminalError: CommandError)
    throws(CommandError)
  {
    guard isatty(0) == 1, errorIsTerminal, capture == nil else { throw noTerminalError }
    note(question)
    guard readLine() == word else { throw .usage("not confirmed: nothing was changed") }
  }
  package static var outputIsTerminal: Bool { isatty(1) == 1 }

  /// The width of the terminal on standard error, or 80 if it is unknown.
  package static var width: Int {
    var size = winsize()
    guard ioctl(2, UInt(TIOCGWINSZ), &size) == 0, size.ws_col > 20 else { return 80 }
    return Int(size.ws_col)
  }

  /// Encodes a value as one line of JSON, with sorted snake-case keys.
  package static func json(_ value: some Encodable) -> String {
    let encoder = JSONEncoder()
    encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
    encoder.keyEncodingStrategy = .convertToSnakeCase
    guard let bytes = try? encoder.encode(value) else { return "{}" }
    return String(decoding: bytes, as: UTF8.self)
  }
}
