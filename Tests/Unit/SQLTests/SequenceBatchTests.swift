// The batches in which a statement takes the values of a remote sequence (Docs/Decisions/0194).

import Testing

@testable import TestSQL

@Suite struct SequenceBatchTests {
  /// Calls `nextval` 30 times in a loop that also runs `step`. Returns the number of requests, and the values.
  private func loop(_ step: String) -> (requests: Int, values: String) {
    let node = MemoryNode()
    node.run([
      "create sequence s", "create table t (id integer primary key)", "insert into t values (1)",
      """
      create function f() returns text language plpgsql as $$
      declare taken text := '';
      begin for i in 1..30 loop taken := taken || nextval('s') || ' '; \(step) end loop; return taken; end $$
      """,
    ])
    let before = node.sequenceRequests
    let taken = node.run(["select f()"])[0][0]
    let requests = node.sequenceRequests - before
    return (requests, taken + node.run(["select nextval('s')"])[0][0])
  }

  private let consecutive = (1...31).map { String($0) }.joined(separator: " ")

  @Test func aLoopTakesGrowingBatchesAndLeavesNoGap() {
    let (requests, values) = loop("")
    #expect(values == consecutive)
    // 1, 4, 16 and 64 values, and the return of the unused ones.
    #expect(requests == 5)
  }

  @Test(arguments: ["perform from t for update;", "lock table t;", "perform pg_advisory_xact_lock(i);"])
  func aValueIsTakenAfterTheLockThatPrecedesIt(step: String) {
    let (requests, values) = loop(step)
    #expect(values == consecutive)
    #expect(requests == 30)
  }

  @Test func setvalDiscardsTheBatch() {
    let expected = (Array(1...3) + Array(101...128)).map { String($0) }.joined(separator: " ")
    #expect(loop("if i = 3 then perform setval('s', 100); end if;").values == expected)
  }
}
