import FSPrimitives
import Testing

@Suite struct ReusableArrayTests {
  @Test func itBehavesLikeAnArray() {
    var random = SeededRandom(seed: 1)
    var (array, model) = (ReusableArray<UInt8>(), [UInt8]())
    for _ in 0..<2000 {
      let (copy, copied) = (array, model)
      let byte = UInt8(truncatingIfNeeded: random.next())
      switch random.below(8) {
      case 0:
        array.removeAll()
        model.removeAll()
      case 1:
        model = [UInt8](repeating: byte, count: Int(random.below(40)))
        array.assign(model)
      case 2 where model.count >= 3:
        [byte, byte].withUnsafeBytes { array.overwrite(at: 1, with: $0) }
        model[1...2] = [byte, byte]
      case 3 where !model.isEmpty: (array[0], model[0]) = (byte, byte)
      default:
        array.append(byte)
        model.append(byte)
      }
      #expect(array.withBytes { Array($0) } == model && array.count == model.count)
      #expect(copy.withBytes { Array($0) } == copied)
    }
  }
}
