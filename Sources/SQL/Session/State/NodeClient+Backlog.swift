import FSAPI
import FSEncoding
import FSPrimitives
import FSSQLTypes

extension NodeClient {
  /// Measures the changes of a subscription after a timestamp. Returns nil if some of them, or the subscription, are gone.
  package func backlog(of subscription: String, after timestamp: Timestamp) throws -> BacklogSize? {
    let reply = try passToNode(.feed(.measure(subscription: subscription, after: timestamp)))
    if let problem = reply.problem {
      if problem.code == .cursorTooOld || problem.code == .subscriptionNotFound { return nil }
      throw error(for: .problem(problem))
    }
    return try FSEncoding.decode(reply.body) { (reader) throws(DecodeError) in try BacklogSize(from: &reader) }
  }
}
