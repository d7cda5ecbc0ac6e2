import FSAPI
import FSTransport

/// Serves the static files of the web console, with the headers that confine them in a browser.
final class ConsoleHandler {
  private let replies: ReplyWriter
  private let submitter: RequestSubmitter

  init(replies: ReplyWriter, submitter: RequestSubmitter) {
    self.replies = replies
    self.submitter = submitter
  }

  @inline(never)
  func serve(_ handle: StreamHandle, _ connection: Connection, _ session: ServerSession) {
    if let problem = submitter.overload(.read, connection) { return replies.respond(problem, to: handle, session) }
    guard let view = session.request(handle), let file = ConsoleFile(target: RequestHead(view).target) else {
      return replies.respond(Problem(.notFound, "The console has no such file. Open /console."), to: handle, session)
    }
    replies.count(status: 200)
    send(file, to: handle, of: session)
  }

  /// Sends a browser that has opened `/` to the console. The location has no host, so it also works behind a proxy.
  func redirect(_ handle: StreamHandle, _ session: ServerSession) {
    replies.count(status: 302)
    replies.http.begin(302)
    replies.http.head.add("location", "/console")
    session.respond(handle, replies.http.head)
  }

  private func send(_ file: ConsoleFile, to handle: StreamHandle, of session: ServerSession) {
    let head = replies.http.head
    replies.http.begin(200)
    head.add("content-type", file.contentType)
    head.add("content-security-policy", ConsoleFile.contentSecurityPolicy)
    head.add("x-content-type-options", "nosniff")
    head.add("referrer-policy", "no-referrer")
    head.add("cross-origin-opener-policy", "same-origin")
    // A browser must not combine the files of two versions after an upgrade.
    head.add("cache-control", "no-cache")
    session.respond(handle, head, body: file.body)
  }
}
