import FSPrimitives
import Testing

@testable import FSStore

@Suite struct SlotHintTests {
  /// The page has the even keys from 2 to 40. The searches wander by up to three keys, so most of them try the hint.
  @Test(arguments: [0, 1] as [UInt8]) func aHintedSearchAgreesWithABinarySearch(level: UInt8) {
    let frame = UnsafeMutableRawPointer.allocate(byteCount: Page.byteCount, alignment: 4096)
    let hints = SlotHints()
    defer {
      frame.deallocate()
      hints.deallocate()
    }
    let page = Page(frame)
    page.format(kind: .tree, level: level, id: PageID(2), birth: Epoch(1), clearing: true)
    let keys: [[UInt8]] = (level == 0 ? [] : [[]]) + (1...20).map { [7, UInt8(2 * $0)] }
    for key in keys {
      key.withUnsafeBytes { _ = page.insert(at: page.count, key: $0, storedCount: 0, isOverflow: false) }
    }
    var random = SeededRandom(seed: 1)
    var number = 0
    for _ in 0..<3_000 {
      number = min(max(number + Int(random.below(7)) - 3, 0), 43)
      let key: [UInt8] = [7, UInt8(number)]
      let agrees = key.withUnsafeBytes { key in
        level == 0
          ? hints.find(key, in: page) == page.find(key) : hints.childIndex(key, in: page) == page.childIndex(key)
      }
      #expect(agrees, "\(number)")
    }
  }
}
