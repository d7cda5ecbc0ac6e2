import FSNode

extension NodeEffects {
  /// Removes all effects but keeps the arrays' capacity.
  mutating func clear() {
    if !sends.isEmpty { sends.removeAll(keepingCapacity: true) }
    if !directReplies.isEmpty { directReplies = [] }
    if !laneSends.isEmpty { laneSends.removeAll(keepingCapacity: true) }
    if !replies.isEmpty { replies.removeAll(keepingCapacity: true) }
    if !sessionReplies.isEmpty { sessionReplies.removeAll(keepingCapacity: true) }
    if !sqlTableRequests.isEmpty { sqlTableRequests.removeAll(keepingCapacity: true) }
    if !linkSends.isEmpty { linkSends = [] }
    if !failoverSends.isEmpty { failoverSends = [] }
    if !diagnosticQueries.isEmpty { diagnosticQueries = [] }
    if !spans.isEmpty { spans = [] }
    if !journal.isEmpty { journal.removeAll(keepingCapacity: true) }
    if !checkpoint.isEmpty { checkpoint.removeAll(keepingCapacity: true) }
    if !pageReads.isEmpty { pageReads.removeAll(keepingCapacity: true) }
    if !scrubReads.isEmpty { scrubReads.removeAll(keepingCapacity: true) }
    if !notices.isEmpty { notices.removeAll(keepingCapacity: true) }
    peerMemory = nil
    failed = nil
    drained = false
  }
}
