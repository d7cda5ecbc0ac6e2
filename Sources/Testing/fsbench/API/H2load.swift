import Foundation

/// Runs h2load with a fixed number of requests. Every response must have a 2xx status.
struct H2load {
  struct Request {
    var uri: String
    var headers: [String] = []
    /// The file that holds the request body. If set, h2load sends POST unless the headers override the method.
    var body: String?
  }

  struct Result {
    var perSecond: Double
    /// Seconds.
    var meanLatency: Double
  }

  static let requestsMax = 2_000_000
  private let program: Program

  init() throws(BenchError) { program = try Program("h2load", package: "nghttp2-client") }

  func run(_ request: Request, _ shape: Shape, seconds: Double) throws(BenchError) -> Result {
    try run(request, shape, count: count(of: request, shape, seconds: seconds))
  }

  /// Estimates from a short trial run how many requests take about `seconds`.
  func count(of request: Request, _ shape: Shape, seconds: Double) throws(BenchError) -> Int {
    let first = try run(request, shape, count: max(100, 10 * shape.inFlight))
    return max(shape.inFlight, Int(min(Double(H2load.requestsMax), first.perSecond * seconds)))
  }

  func run(_ request: Request, _ shape: Shape, count: Int) throws(BenchError) -> Result {
    var arguments = ["-n", "\(count)", "-c", "\(shape.connections)", "-m", "\(shape.streams)", "-t", "1"]
    for header in request.headers { arguments += ["-H", header] }
    if let body = request.body { arguments += ["-d", body] }
    let output = String(decoding: try program.output(arguments + [request.uri]), as: UTF8.self)
    return try H2load.parse(output, count: count)
  }

  /// Parses these lines of h2load's report: `finished in …, N req/s, …`, `status codes: N 2xx, …` and `time for
  /// request: min max mean …`.
  static func parse(_ output: String, count: Int) throws(BenchError) -> Result {
    func words(_ start: String) -> [Substring] {
      let line = output.split(separator: "\n").first { $0.hasPrefix(start) } ?? ""
      return line.dropFirst(start.count).split { $0 == " " || $0 == "," }
    }
    let (finished, codes, times) = (words("finished in"), words("status codes:"), words("time for request:"))
    guard finished.count > 1, let rate = Double(finished[1]), times.count > 2, let mean = seconds(times[2]) else {
      throw .failed("could not parse h2load's output:\n\(output)")
    }
    guard codes.first == "\(count)" else { throw .failed("not all of \(count) requests returned 2xx:\n\(output)") }
    return Result(perSecond: rate, meanLatency: mean)
  }

  /// Parses a duration such as `245us`, `2.09ms` or `1.20s`.
  private static func seconds(_ text: Substring) -> Double? {
    for (suffix, size) in [("us", 1e-6), ("ms", 1e-3), ("s", 1.0)] where text.hasSuffix(suffix) {
      return Double(text.dropLast(suffix.count)).map { $0 * size }
    }
    return nil
  }
}
