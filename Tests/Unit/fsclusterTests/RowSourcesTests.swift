import FSPrimitives
import FSTables
import Testing

@testable import FSInspect
@testable import fscluster

@Suite struct RowSourcesTests {
  private func copy(_ shard: UInt64, _ start: [UInt8], _ end: [UInt8], at version: UInt64, frozen: Bool = false)
    -> RowSources.Copy
  {
    var span = ShardSpan()
    (span.start, span.end, span.isFrozen) = (start, end, frozen)
    return RowSources.Copy(shard: ShardID(shard), span: span, version: Timestamp(version))
  }

  /// Returns the authoritative shards for the keys 1 and 9, if all shards hold both. Shard 200 belongs to another
  /// table.
  private func sources(_ copies: RowSources.Copy...) -> [[UInt64]] {
    var sources = RowSources(copies: copies + [copy(200, [], [], at: 99)])
    return [[1], [9]].map { (key: [UInt8]) in
      copies.map(\.shard).filter { sources.isAuthoritative(key, from: $0) { $0 < ShardID(200) } }.map(\.rawValue)
    }
  }

  @Test func theRightShardOwnsItsRowsUntilAMergeCompletes() {
    let right = copy(101, [5], [], at: 7, frozen: true)
    #expect(sources(copy(100, [], [5], at: 3), right) == [[100], [101]])
    #expect(sources(copy(100, [], [], at: 4), right) == [[100], [100]])
  }

  @Test func aParentThatLagsBehindItsSplitYieldsToTheNewShard() {
    #expect(sources(copy(100, [], [], at: 1), copy(101, [5], [], at: 2)) == [[100], [101]])
  }
}
