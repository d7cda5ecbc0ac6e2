import Foundation

/// What a client gains by routing itself: the same requests to the leader with `fs-route: direct`, and to a follower without.
final class DirectComparison {
  private let h2load: H2load
  private let scratch: Scratch
  private let target: Target
  private let seconds: Double
  private let machine: Machine
  private var rates: [String: [(direct: Double, forwarded: Double)]] = [:]

  init(_ target: Target, seconds: Double, machine: Machine) throws(BenchError) {
    guard !target.place.followers.isEmpty else { throw .usage("--direct needs a cluster of several nodes") }
    self.target = target
    self.seconds = seconds
    self.machine = machine
    h2load = try H2load()
    scratch = try Scratch(under: NSTemporaryDirectory())
    guard FileManager.default.createFile(atPath: "\(scratch.path)/row", contents: Data(target.row)) else {
      throw .failed("\(scratch.path)/row cannot be written")
    }
  }

  /// Fails when leadership has moved: the direct requests, which come last, are refused then.
  func round(_ shape: Shape) throws(BenchError) {
    for (kind, request) in [("read", target.read), ("write", target.write(bodyFile: "\(scratch.path)/row"))] {
      var (direct, forwarded) = (request, request)
      direct.headers.append("fs-route: direct")
      forwarded.uri = "\(target.place.followers[0].endpoint)\(target.path)"
      let reference = try rate(forwarded, shape)
      rates["direct/\(kind)/\(shape)", default: []].append((try rate(direct, shape), reference))
    }
  }

  private func rate(_ request: H2load.Request, _ shape: Shape) throws(BenchError) -> Double {
    try machine.measure { () throws(BenchError) in try h2load.run(request, shape, seconds: seconds) }.perSecond
  }

  var figures: [Figure] {
    rates.sorted { $0.key < $1.key }.map { name, rounds in
      Figure(
        name: name, value: rounds.map(\.direct).median, unit: .perSecond,
        reference: .init(name: "forwarded", value: rounds.map(\.forwarded).median))
    }
  }
}
