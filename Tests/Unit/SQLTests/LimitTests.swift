import FSSQLTypes
import Testing

@testable import TestSQL

@Suite struct LimitTests {
  /// Each is one call on one row. The executor alone checks for interrupts far less than 500 times.
  @Test(arguments: [
    "repeat('7', 9000)::numeric * repeat('3', 9000)::numeric",
    "repeat('7', 18000)::numeric / repeat('3', 9000)::numeric",
    "repeat('7', 18000)::numeric % repeat('3', 9000)::numeric",
    "sqrt(repeat('7', 18000)::numeric)",
    "7.0 ^ 20000",
    "exp(round(1, 1000))",
    "ln(round(2, 1000))",
    "gcd(7.0 ^ 500, 3.0 ^ 800)",
    "variance(repeat('7', 9000)::numeric)",
    "repeat('ab', 20000) ~ '^(?:ab)*$'",
    "repeat('ab', 20000) ~ '[ab][cd]'",
    "repeat('ab', 20000) like '%c'",
    "array_position(array_fill(1, array[40000]), 2)",
    "'{}'::jsonb ?| array_fill('k'::text, array[40000])",
  ])
  func aLongCallCanBeInterrupted(call: String) {
    let node = MemoryNode()
    node.checksMax = 500
    let messages = node.exchange([.query("select \(call)")]).joined()
    #expect(messages.last?.text == "ERROR 57P01")
  }

  @Test func recursionStopsBeforeTheStackEnds() {
    func descend(_ depth: Int) throws -> Int {
      try StackGuard.check()
      return depth == .max ? 0 : try descend(depth + 1) / 2 + 1
    }
    let error = onSessionThread {
      defer { StackGuard.releaseUnusedPages() }
      return #expect(throws: SQLError.self) { try descend(0) }
    }
    #expect(error?.state == .statementTooComplex)
  }
}
