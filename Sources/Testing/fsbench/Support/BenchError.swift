import ArgumentParser
import FSRing
import Foundation

/// The reason why a benchmark produced no measurements.
enum BenchError: Error, CustomStringConvertible {
  /// A reference is not installed.
  case missing(String, package: String)
  /// The options are invalid.
  case usage(String)
  /// An operation failed.
  case failed(String)

  init(_ error: SystemError) { self = .failed(error.description) }
  init(_ error: RingError) { self = .failed("\(error)\n\(error.remedy)") }

  var description: String {
    switch self {
    case .missing(let name, let package): "\(name) is missing; install it with: apt-get install \(package)"
    case .usage(let text), .failed(let text): text
    }
  }

  var exitCode: Int32 {
    switch self {
    case .missing, .usage: 2
    case .failed: 1
    }
  }
}

/// Prints to standard error, which carries everything except measurements.
func note(_ text: String) { FileHandle.standardError.write(Data("\(text)\n".utf8)) }

/// Runs a command's body and converts its error into a message and an exit code.
func reportingErrors(_ body: () throws(BenchError) -> Void) throws {
  do throws(BenchError) { try body() } catch {
    note("fsbench: \(error)")
    throw ExitCode(error.exitCode)
  }
}

extension BenchError {
  /// Runs system calls and converts their errors.
  static func system<R: ~Copyable>(_ body: () throws(SystemError) -> R) throws(BenchError) -> R {
    do throws(SystemError) { return try body() } catch { throw BenchError(error) }
  }

  static func ring(entries: Int) throws(BenchError) -> Ring {
    do throws(RingError) { return try Ring(entries: entries) } catch { throw BenchError(error) }
  }
}
