import FSPrimitives
import Testing

@Test(arguments: 1...5 as ClosedRange<UInt64>)
func aShardMapMatchesADictionary(seed: UInt64) {
  var random = SeededRandom(seed: seed)
  let shards = (Array(0..<40) + [1 << 63, .max]).map(ShardID.init)
  var (map, model) = (ShardMap<Int>(), [ShardID: Int]())
  for step in 0..<300 {
    let shard = shards[Int(random.next() % UInt64(shards.count))]
    let value = random.next() % (seed * seed + 1) == 0 ? nil : step
    (map[shard], model[shard]) = (value, value)
    #expect(shards.map { map[$0] } == shards.map { model[$0] })
  }
  #expect(map.values == shards.compactMap { model[$0] })
}
