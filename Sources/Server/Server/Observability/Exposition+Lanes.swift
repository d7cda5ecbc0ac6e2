import FSAPI

extension Exposition {
  /// Renders the node's Prometheus metrics page. Throws while a lane hangs.
  static func gather(from lanes: Lanes, then done: @escaping ([UInt8]) -> Void) throws(Problem) {
    try lanes.gather({ $0.metrics() }) { pages in done(pages.dropFirst().reduce(into: pages[0]) { $0.merge($1) }.bytes)
    }
  }
}
