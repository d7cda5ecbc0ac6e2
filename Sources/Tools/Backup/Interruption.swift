import Glibc
import Synchronization

/// Turns the first SIGINT or SIGTERM into a request to stop, so that a backup can release its lock. A second signal ends
/// the process.
package enum Interruption {
  private static let flag = Atomic(false)

  package static var isRequested: Bool { flag.load(ordering: .relaxed) }

  package static func install() {
    // The handler must not be the one to initialize the flag.
    flag.store(false, ordering: .relaxed)
    var action = sigaction()
    action.__sigaction_handler.sa_handler = { _ in Interruption.flag.store(true, ordering: .relaxed) }
    action.sa_flags = Int32(bitPattern: SA_RESETHAND) | SA_RESTART
    for number in [SIGINT, SIGTERM] { sigaction(number, &action, nil) }
  }
}
