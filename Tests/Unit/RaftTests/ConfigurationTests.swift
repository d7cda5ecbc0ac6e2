import FSEncoding
import FSPrimitives
import Testing

@testable import FSRaft

@Suite struct ConfigurationTests {
  private let sample = Configuration(
    voters: [member(2), member(1)], outgoing: [member(3)],
    learners: [Member(node: NodeID(0x0102_0304), incarnation: Incarnation(0x1122_3344_5566_7788))])

  @Test func aConfigurationHasItsGoldenBytes() throws {
    let golden: [UInt8] = [
      2,
      2, 1, 0, 0, 0, 0xA1, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 0xA2, 0, 0, 0, 0, 0, 0, 0,
      1, 3, 0, 0, 0, 0xA3, 0, 0, 0, 0, 0, 0, 0,
      1, 4, 3, 2, 1, 0x88, 0x77, 0x66, 0x55, 0x44, 0x33, 0x22, 0x11,
      0,
    ]
    #expect(sample.encoded() == golden)
    #expect(try Configuration(decoding: [1] + golden.dropFirst().dropLast()) == sample)
    #expect(Configuration.unknown.encoded() == [2, 0, 0, 0, 0])
    let preparing = Configuration(voters: [member(1)], learners: [member(2)], goal: [member(2)])
    #expect(preparing.encoded().suffix(13) == [1, 2, 0, 0, 0, 0xA2, 0, 0, 0, 0, 0, 0, 0])
    #expect(try Configuration(decoding: preparing.encoded()) == preparing)
  }

  @Test func encodingRoundTrips() throws {
    #expect(try Configuration(decoding: sample.encoded()) == sample)
  }

  @Test func truncatedOrExtendedEncodingIsRejected() {
    let bytes = sample.encoded()
    for count in 0..<bytes.count {
      #expect(throws: DecodeError.self) { try Configuration(decoding: Array(bytes.prefix(count))) }
    }
    #expect(throws: DecodeError.self) { try Configuration(decoding: bytes + [0]) }
  }

  @Test func invalidConfigurationsAreRejected() {
    let one: [UInt8] = [1, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0]
    let other: [UInt8] = [2, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0]
    for bytes in [
      [3, 1] + one + [0, 0, 0], [1, 0, 0, 1] + one, [1, 2] + one + one + [0, 0], [1, 65] + one,
      // A goal with a non-member, a joint configuration with a goal, and a voter that is also a learner.
      [2, 1] + one + [0, 0, 1] + other, [2, 1] + one + [1] + other + [0, 1] + one, [2, 1] + one + [0, 1] + one + [0],
    ] {
      #expect(throws: DecodeError.self) { try Configuration(decoding: bytes) }
    }
  }

  @Test func peersListsEveryOtherMemberOnce() {
    let configuration = Configuration(
      voters: [member(3), member(1)], outgoing: [member(1), member(2)], learners: [member(4)])
    #expect(configuration.peers(of: member(1)) == [member(2), member(3), member(4)])
  }
}
