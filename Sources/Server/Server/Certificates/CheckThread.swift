import FSRing

/// Runs the periodic checks of the certificate files, so that the node does not create a thread every second.
///
/// The thread starts with the first check, and ends after this object has been released. The caller submits a check only
/// when the previous one has delivered its outcome.
final class CheckThread {
  private final class Mailbox: @unchecked Sendable {
    /// Protects the properties below.
    let condition = Condition()
    var work: (@Sendable () -> Void)?
    var isClosed = false

    /// Blocks until there is work. Returns nil when the thread has to end.
    func next() -> (@Sendable () -> Void)? {
      condition.wait(until: { work != nil || isClosed }, then: { work.take() })
    }
  }

  private let mailbox = Mailbox()
  private var isStarted = false

  deinit { mailbox.condition.signal { [mailbox] in mailbox.isClosed = true } }

  /// Runs `work` on the thread. Throws if the thread does not exist yet and cannot be created.
  func submit(_ work: @escaping @Sendable () -> Void) throws(SystemError) {
    let mailbox = mailbox
    if !isStarted {
      try DetachedThread.start(name: "cert-check") { while let next = mailbox.next() { next() } }
      isStarted = true
    }
    mailbox.condition.signal { mailbox.work = work }
  }
}
