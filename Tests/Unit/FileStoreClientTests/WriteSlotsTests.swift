import Testing

@testable import FileStoreClient

@Suite struct WriteSlotsTests {
  @Test func aKeyIsReusedOnlyWhenFreeAndWithAHigherSequence() {
    var slots = WriteSlots(client: [1, 2, 3])
    let all = (0...WriteSlots.countMax).compactMap { _ in slots.take() }
    #expect(all.count == WriteSlots.countMax && Set(all.map(\.key)).count == all.count)
    slots.release(all[7])
    let again = slots.take()!
    #expect(again.key == all[7].key && again.sequence > all[7].sequence)
  }
}
