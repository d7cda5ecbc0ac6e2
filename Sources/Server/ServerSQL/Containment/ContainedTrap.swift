// Containment: a trap in a statement ends its session, and not the node (Docs/Decisions/0162).
//
//     trap ─► signal handler ─► the thread's scheduler ─► the lane: `SessionFiber.abandon`
//             crash.c, fiber.c    `ScheduledFiber`          ├─► `TrapLedger`: logs it, and charges what is leaked
//                 │                                         ├─► the node rolls back, and releases the locks
//                 └─► in a `CriticalSection`:               └─► the client gets XX000 or 40003
//                     the process ends
//
// `GuardedSession` makes each call into the node a critical section. `TrapInjector` causes traps for tests.

import FSCFiber
import FSCProfiler
import FSFiber
import FSSQLTypes

/// What remains of a fiber that has trapped.
struct ContainedTrap {
  /// Code addresses, innermost first.
  private let frames: [UInt]
  let isInjected: Bool
  /// The leaked memory that no reservation counts, in bytes.
  private(set) var unreservedBytes: Int
  /// The leaked memory that still counts against the budget of statements, in bytes.
  let reservedBytes: Int
  let temporaryFiles: [TemporaryFileSpace]

  /// An estimate for a session's own objects and buffers, and for the pages of its stack that were touched below the trap.
  private static let sessionBytes = 128 << 10

  init(_ trap: Fiber.Trap, isInjected: Bool) {
    let account = trap.memoryAccount.map { Unmanaged<MemoryAccount>.fromOpaque($0).takeUnretainedValue() }
    frames = trap.frames
    self.isInjected = isInjected
    unreservedBytes = Self.sessionBytes + trap.stackBytes
    reservedBytes = account?.used ?? 0
    temporaryFiles = account.map { Array($0.temporaryFiles.values) } ?? []
  }

  /// Makes the process contain traps. Only `filestored` does, so in unit tests, fuzzers and the simulator every trap is fatal.
  /// Call it before `fs_crash_report_install`.
  static func enable() {
    fs_crash_offer_traps { context, frames, depth in
      guard let context, let frames else { return false }
      return fs_context_abandon(context, frames, depth)
    }
  }

  /// Returns the trap with this many more unreserved bytes.
  func holding(bytes: Int) -> ContainedTrap {
    var trap = self
    trap.unreservedBytes += bytes
    return trap
  }

  /// The frames in the format of a fatal signal's report.
  var backtrace: String {
    let texts = frames.map { frame in
      var address = frame
      let file = fs_crash_locate(&address).map { String(cString: $0) + "+" } ?? ""
      return file + "0x" + String(address, radix: 16)
    }
    return texts.joined(separator: ",")
  }
}

extension SQLError {
  /// The error that ends a session after a trap.
  static func trapped(afterRequestingCommit: Bool) -> SQLError {
    let report = "This is a bug in FileStore. Please report it with the line \"contained a trap\" of the node's log."
    let error =
      if afterRequestingCommit {
        SQLError(
          .statementCompletionUnknown, "terminating connection because of an internal error",
          detail: "A commit had been requested, and its outcome is unknown.",
          hint: "Check whether the changes are present before running the transaction again. " + report)
      } else {
        SQLError(
          .internalError, "terminating connection because of an internal error",
          detail: "The transaction was rolled back.", hint: report)
      }
    return error.with(severity: .fatal)
  }
}
